// A function for nodes with --functions: raft-p2p deploy hello hello.js
export default {
  async fetch(request, env) {
    console.log(request.method, request.url)
    const { value } = await env.kv.increment('apps/hello/visits')
    return new Response(`${env.GREETING ?? 'hello'} number ${value}\n`)
  },
}
