/**
 * The libraries inside the executables of workerd and esbuild, whose packages have no notices for
 * them. A library that offers a choice of licences is listed under the one that the archive takes.
 */

/** The names are separated by spaces, and a final `*` stands for a family of Rust crates. */
type Row = readonly [names: string, licence: string, holders?: string]

// biome-ignore format: one row a line
export const INNER_LIBRARIES: Readonly<Record<'esbuild' | 'workerd', readonly Row[]>> = {
  esbuild: [
    ['go golang.org/x/sys', 'BSD-3-Clause', '2009 The Go Authors'],
    ['xxhash', 'MIT', '2016 Caleb Spare'],
  ],
  workerd: [
    ['v8 inspector_protocol icu siphash zlib brotli zstd simdutf ada HdrHistogram punycode ncrypto node', 'as in Node.js'],
    ['abseil-cpp boringssl boring tcmalloc perfetto highway fast_float dragonbox llvm-libc llvm_runtimes libc++ libc++abi libunwind', 'Apache-2.0'],
    ['sqlite3', 'public domain'],
    ['capnp-cpp capnp', 'MIT', 'Kenton Varda, Sandstorm Development Group, Inc., Cloudflare, Inc. and contributors'],
    ['fp16', 'MIT', '2017 Facebook Inc. and Georgia Institute of Technology'],
    ['nbytes', 'MIT', 'Node.js contributors'],
    ['utf8-decoder', 'MIT', '2008-2009 Bjoern Hoehrmann'],
    ['strongtalk', 'BSD-3-Clause', '1994-2006 Sun Microsystems Inc.'],
    ['fdlibm', 'SunPro', '1993-2004 Sun Microsystems, Inc.'],
    ['pyodide', 'MPL-2.0'],

    // workerd's own modules for Node's API adapt this code.
    ['deno_std', 'MIT', '2018-2023 the Deno authors'],
    ['buffer', 'MIT', 'Feross Aboukhadijeh and other contributors'],
    ['unenv', 'MIT', 'Pooya Parsa'],
    ['node:v8', 'ISC', '2014 StrongLoop Inc.'],

    // These are Rust's standard library and crates.
    ['rust addr2line adler2 gimli hashbrown hashlink libc miniz_oxide object rustc-demangle', 'Apache-2.0'],
    ['ada-url anstyle atomic-waker base64 calendrical_calculations chacha20 clap_* const-oid core_detect', 'Apache-2.0'],
    ['crc32fast cxx der diplomat-runtime dns-lookup encoding_rs flate2 form_urlencoded futures-* getrandom', 'Apache-2.0'],
    ['glob http httparse httpdate idna ipnet itoa mime notify-types once_cell openssl-probe percent-encoding', 'Apache-2.0'],
    ['prost rand rand_core regex regex-* ring rustls rustls-native-certs rustls-pki-types', 'Apache-2.0'],
    ['rustls-platform-verifier serde serde_* servo_arc sha1 signal-hook-registry simdutf8 smallvec socket2', 'Apache-2.0'],
    ['spki temporal_* timezone_provider tokio-rustls url utf8_iter x509-cert', 'Apache-2.0'],
    ['aho-corasick memchr', 'MIT', '2015 Andrew Gallant'],
    ['bytes mio nix slab', 'MIT', '2014-2019 Carl Lerche, the MIO contributors and the nix-rust authors'],
    ['data-encoding', 'MIT', '2015 Julien Cretin'],
    ['http-body hyper hyper-util want', 'MIT', 'Sean McArthur and Hyper Contributors'],
    ['libm', 'MIT', 'Jorge Aparicio, Rich Felker, Sun Microsystems, David Schultz, Steven G. Kargl, Bruce D. Evans, Stephen L. Moshier, Arm Limited and others'],
    ['phf', 'MIT', 'Steven Fackler'],
    ['simd-adler32', 'MIT', '2021 Marvin Countryman'],
    ['tokio tracing tracing-core', 'MIT', 'Tokio Contributors'],
    ['tower-service', 'MIT', '2019 Tower Contributors'],
    ['zmij', 'MIT', 'David Tolnay'],
    ['inotify', 'ISC', 'Hanno Braun and contributors'],
    ['ring rustls-webpki untrusted', 'ISC', '2015-2026 Brian Smith and the rustls-webpki authors'],
    ['encoding_rs', 'BSD-3-Clause', 'WHATWG (Apple, Google, Mozilla, Microsoft)'],
    ['lol_html lol_html_c_api', 'BSD-3-Clause', '2019 Cloudflare, Inc. and Ivan Nikulin'],
    ['subtle', 'BSD-3-Clause', '2016-2017 Isis Agora Lovecruft, Henry de Valence'],
    ['icu_* ixdtf potential_utf resb writeable zerovec zoneinfo64', 'Unicode-3.0', '2020-2024 Unicode, Inc.'],
    ['foldhash zlib-rs libz-rs-sys', 'Zlib', '2024 Orson Peters and Trifecta Tech Foundation'],
    ['cssparser selectors', 'MPL-2.0'],
    ['notify', 'public domain'],
  ],
}

export type Program = keyof typeof INNER_LIBRARIES

/**
 * Go lists its modules in an executable. Bazel leaves the paths of source files that have
 * assertions, such as `external/boringssl+/` or `external/...__mio-1.2.5/`.
 */
const TRACES: Readonly<Record<Program, RegExp>> = {
  esbuild: /\ndep\t(\S+)/g,
  workerd: /external\/(?=[\w-]*\+)(?:[\w+]*(?:\+|__))?([a-z][\w-]*?)(?:-\d+\.[\w.+-]+|\+)?\//g,
}

/** Returns the libraries that have left a trace in the executable, but have no row. */
export function unlistedLibraries(program: Program, executable: Buffer): string[] {
  const listed = INNER_LIBRARIES[program].flatMap(([names]) => names.split(' '))
  const traces = executable.toString('latin1').matchAll(TRACES[program])
  const found = new Set(Array.from(traces, ([, name = '']) => name))
  if (found.size === 0)
    throw new Error(`${program} must name its libraries as in TRACES, but names none`)
  return [...found].filter(
    (name) =>
      !listed.some((one) => (one.endsWith('*') ? name.startsWith(one.slice(0, -1)) : one === name)),
  )
}
