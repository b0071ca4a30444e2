# wrapper.sh COMMAND...: runs a test file, and writes its exit status and CPU time to descriptor 3.
# As process 1 of new namespaces it first makes them look like a machine on an empty LAN, and at
# the end it waits: its exit would kill what the file has left behind, before the runner sees that.
set -e
if [ $$ = 1 ]; then
  # The labs name their namespaces after process ids, which are no longer unique.
  mount --mkdir -n -t tmpfs none /run/netns
  if [ -n "$TEST_OWN_NETWORK" ]; then
    PATH=$PATH:/usr/sbin:/sbin ip -batch - <<END
link set lo up
link add eth0 type veth peer name veth0
addr add 10.76.0.1/24 dev eth0
link set veth0 up
link set eth0 up
route add 224.0.0.0/4 dev eth0
END
  fi
fi
set +e
"$@" 3>&-
echo $? >&3
times >&3
if [ $$ = 1 ]; then read -r _ <&3; fi
exit 0
