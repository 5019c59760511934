# shellcheck shell=bash
# This node catches up while its probe waits, and only after its status has been read once.
python3 -c '
import http.server, json, threading
is_read, keys = threading.Event(), 0
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        global keys
        body = json.dumps({"node": "m1", "clusterId": "1", "health": "true"})
        if self.path == "/v2/admin/status":
            body = json.dumps({"v3": {"keys": keys}})
            is_read.set()
        elif self.path == "/health":
            is_read.wait()
            keys = 20
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body.encode())
server = http.server.ThreadingHTTPServer(("127.0.0.1", 2379), Handler)
open("listening", "w")
server.serve_forever()' &
eventually test -e listening
exits 0 'keys 20,' gryadkactl status --no-discovery --dial-timeout 100s
