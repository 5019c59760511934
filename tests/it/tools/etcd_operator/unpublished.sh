# shellcheck shell=bash
# This node serves before the list of members has its name and its URL.
python3 -c '
import http.server, json
lists = [{"id": "1"}, {"id": "1"}, {"id": "1", "name": "m1", "clientURLs": ["http://127.0.0.1:2379"]}]
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = {"node": "m1", "clusterId": "1", "clients": []}
        if self.path == "/v2/members":
            body = {"members": [lists.pop(0)]}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())
server = http.server.ThreadingHTTPServer(("127.0.0.1", 2379), Handler)
open("listening", "w")
server.serve_forever()' &
eventually test -e listening
gryadkactl clients --dial-timeout 100s
