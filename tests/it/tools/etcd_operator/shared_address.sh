# shellcheck shell=bash
flags=(--initial-cluster 'm1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380' --advertise-client-urls http://127.0.0.1:2379)
member 1 "${flags[@]}" --enable-v2
member 2 "${flags[@]}"
both=127.0.0.1:2379,127.0.0.2:2379
gryadkactl status --wait 100s --endpoints $both
eventually exits 1 '^m2: its advertised address .* leads to another node' gryadkactl status
# The member must not decide the keyspace.
eventually exits 1 'serves v2 keys, but' gryadkactl put job 1 --endpoints $both

# Another program at an advertised address never sees the login.
python3 -c '
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print("request", self.headers.get("authorization"), flush=True)
        self.send_error(404)
http.server.HTTPServer(("127.0.0.9", 2379), Handler).serve_forever()' >requests &
kill %2
wait %2
member 2 "${flags[@]::2}" --advertise-client-urls http://127.0.0.9:2379
is_called() { gryadkactl status --user ann:secret; grep request requests; }
eventually is_called
if grep -v '^request None$' requests; then exit 1; fi
