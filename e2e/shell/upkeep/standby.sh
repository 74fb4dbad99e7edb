# shellcheck shell=bash
# An agent with a standby outlasts an outage of its API server, of which it needs only the Lease here.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/prelude.sh"

cat >leases.py <<'END'
import http.server
class Leases(http.server.BaseHTTPRequestHandler):
    lease = b'{"metadata": {"name": "muster-agent"}}'
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(Leases.lease)
    def do_PUT(self):
        Leases.lease = self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()
http.server.HTTPServer(("127.0.0.1", 8001), Leases).serve_forever()
END
python3 leases.py 2>/dev/null &
server=$!
cat >cluster.yaml <<END
clusters: [{name: own, cluster: {server: "http://127.0.0.1:8001"}}]
users: [{name: own, user: {}}]
contexts: [{name: own, context: {cluster: own, user: own}}]
current-context: own
END

as_replica() {
    exec "$@" --replica agent-0 --kubeconfig cluster.yaml
}
launch_hub
cordon_simulated_member
write_entry box ''
launch_agent box as_replica
agent=$!
until_ready box

kill "$server"
eventually prints '^2$' grep -c 'waiting to become the active agent' box.log
kill -0 "$agent"
python3 leases.py 2>/dev/null &
kubectl create job after --image busybox -- true
muster wait after --timeout 120s
