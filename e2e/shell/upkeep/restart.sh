# shellcheck shell=bash
# An agent restarts as under systemd, and no request to the only replica of a model fails.
# shellcheck source=/dev/null
. "$CHECKOUT/e2e/shell/prelude.sh"

MUSTER_LOG=info,muster_gateway=debug launch_hub
cordon_simulated_member
write_entry box ''
launch_agent box
agent=$!
until_ready box

cat >server.py <<END
import http.server, os, time
started = time.time_ns()
class Server(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/slow":
            open("$PWD/began", "w").close()
            time.sleep(6)  # longer than a request waits for a replica
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d\n" % started)
http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Server).serve_forever()
END
kubectl create deployment model --image python --port 8080 -- "$(python3 -c 'import sys; print(sys.executable)')" "$PWD/server.py"
kubectl expose deployment model
gateway=$(jq -r '.processes[] | select(.role == "gateway") | .addresses.callers' hub/up.json)
kubectl create serviceaccount caller
kubectl create rolebinding caller --clusterrole edit --serviceaccount default:caller
token=$(kubectl create token caller)
call() {
    curl --silent --show-error --fail-with-body --oauth2-bearer "$token" "$gateway/$1" "${@:2}"
}
eventually call default/model/

call default/model/slow >>answers &
slow=$!
until test -e over; do
    call default/model/ >>answers
    sleep 0.05
done &
steady=$!
eventually test -e began
kill -s "$(sed -n 's/^RestartKillSignal=//p' "$CHECKOUT/packaging/systemd/muster-agent.service")" "$agent"
wait "$agent"
muster agent --name box --state "$PWD/box" --members-entry box.yaml >>box.log 2>&1 &
call default/model/ >>answers
touch over
wait "$slow"
wait "$steady"
test "$(sort -u answers | wc -l)" = 1

refuses 404 call 'v1/completions?key=confidential' --data '{"model": "confidential", "prompt": "confidential"}'
eventually grep -r 'request refused.*model: it does not exist' hub/logs
refuses '^$' grep -rF -e confidential -e "$token" hub/logs
