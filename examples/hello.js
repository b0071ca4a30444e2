// A function for nodes with --functions: raft-p2p deploy hello hello.js
export default {
  async fetch(request, env) {
    console.log(request.method, request.url)
    return new Response(`${env.GREETING ?? 'hello'} number ${await env.kv.increment('visits')}\n`)
  },
}
