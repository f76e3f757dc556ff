#!/usr/bin/env bash
# Deno 2.9.6 on Linux gives native addons libuv's functions. `uv_idle_init` and `uv_idle_start` both return 0, but the
# callback is never called, while that of a poll handle on the same loop is. There is no error and no warning.
#
# Seen:    node: started 0 0, idle called, poll called
#          deno: started 0 0, idle never called, poll called
# Matters: an addon that defers work to the next turn with an idle handle loads, opens its files, and then hangs.
# Needs a C compiler and the headers of Node.js. Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-save --no-audit --no-fund --prefix . "@deno/linux-$(node -p process.arch)-glibc@2.9.6"
cat >handles.c <<'C'
#include <node_api.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <uv.h>

static uv_poll_t poll_handle;
static uv_idle_t idle_handle;
static void Say(const char* text) { puts(text), fflush(stdout); }
static void OnPoll(uv_poll_t* handle, int status, int events) { Say("poll"), uv_poll_stop(handle); }
static void OnIdle(uv_idle_t* handle) { Say("idle"), uv_idle_stop(handle); }

NAPI_MODULE_INIT() {
  uv_loop_t* loop;
  napi_get_uv_event_loop(env, &loop);
  uv_poll_init(loop, &poll_handle, eventfd(1, 0));
  uv_poll_start(&poll_handle, UV_READABLE, OnPoll);
  const int made = uv_idle_init(loop, &idle_handle);
  printf("started %d %d\n", made, uv_idle_start(&idle_handle, OnIdle)), fflush(stdout);
  return exports;
}
C
cc -shared -fPIC -I"$(dirname "$(node -p process.execPath)")/../include/node" handles.c -o handles.node
echo "require('./handles.node'); let turns = 0; const timer = setInterval(() => ++turns < 20 || clearInterval(timer), 50);" >load.cjs
describe() {
  local said
  said=$("$@" load.cjs)
  called() { grep -qx "$1" <<<"$said" && echo "$1 called" || echo "$1 never called"; }
  echo "$(head -n 1 <<<"$said"), $(called idle), $(called poll)"
}
seen="node: $(describe node)"$'\n'"deno: $(describe node_modules/@deno/*/deno run --allow-all)"
echo "$seen"
[ "$seen" = $'node: started 0 0, idle called, poll called\ndeno: started 0 0, idle never called, poll called' ]
