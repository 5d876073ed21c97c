//go:build servers

package sdktest_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ingresses have the configuration that each program's manual suggests. FRONT is its address, and GATE is Countersign's.
var ingresses = map[string]struct {
	configuration string
	args          []string
}{
	"nginx": {strings.Replace(nginxConfiguration, "SERVER", `server { listen FRONT; location / {
		proxy_pass http://GATE; proxy_set_header Host $host; proxy_set_header X-Real-IP $remote_addr; proxy_set_header X-Request-ID $request_id;
		proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; proxy_set_header X-Forwarded-Proto $scheme; } }`, 1), []string{"-e", "stderr", "-c", "FILE"}},
	"haproxy": {fmt.Sprintf(haproxyConfiguration, "FRONT", "GATE") + "  option forwardfor\n  unique-id-format %ci:%cp_%rt\n  unique-id-header X-Unique-ID\n", []string{"-f", "FILE"}},
	"caddy":   {"{\n admin off\n}\nhttp://FRONT {\n reverse_proxy GATE\n}\n", []string{"run", "--adapter", "caddyfile", "--config", "FILE"}},
	"traefik": {
		`http: {routers: {gate: {rule: "PathPrefix(` + "`/`" + `)", service: gate}}, services: {gate: {loadBalancer: {servers: [{url: "http://GATE"}]}}}}`,
		[]string{"--entrypoints.web.address=FRONT", "--providers.file.filename=FILE", "--global.checknewversion=false"},
	},
}

// ordinaryClients post JSON to $URL with the header $NAME, and print the response's status and its header X-Next-Page.
var ordinaryClients = map[string]string{
	"curl": `curl -s -o /dev/null -w '%{http_code} %header{x-next-page}' -H "Authorization: Bearer $COUNTERSIGN_KEY" -H "$NAME: 1" --compressed --json '{}' "$URL"`,
	"httpx": `python -c 'import httpx, os
r = httpx.post(os.environ["URL"], json={}, headers={"Authorization": "Bearer " + os.environ["COUNTERSIGN_KEY"], os.environ["NAME"]: "1"})
print(r.status_code, r.headers.get("x-next-page", ""))'`,
	"fetch": `"$NODE" -e 'const { URL: url, NAME, COUNTERSIGN_KEY } = process.env;
fetch(url, { method: "POST", body: "{}", headers: { Authorization: "Bearer " + COUNTERSIGN_KEY, [NAME]: "1" } })
  .then((r) => console.log(String(r.status), r.headers.get("x-next-page") ?? ""))'`,
}

func postWithGo(t *testing.T, address, key, header string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address, strings.NewReader("{}"))
	require.NoError(t, err)
	req.Header.Set("Authorization", "Bearer "+key)
	req.Header.Set(header, "1")
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	return strings.TrimSpace(fmt.Sprint(res.StatusCode, " ", res.Header.Get("X-Next-Page")))
}

func TestUnknownAPIBehindAnIngressServer(t *testing.T) { //nolint:paralleltest // the subtests share one site
	s := newSite(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("X-Next-Page", "2")
	}))
	t.Cleanup(server.Close)
	s.restart(t, fmt.Sprintf(siteConfiguration, s.server.Addr, s.slackURL, "plain, generic")+fmt.Sprintf(`
upstreams: [{name: plain, base_url: %q}, {name: generic, base_url: %[1]q, preset: generic}]
rules: [{name: all, match: {}, action: allow}]`, server.URL))

	for name, ingress := range ingresses {
		t.Run(name, func(t *testing.T) {
			front := "127.0.0.1:" + freePort(t)
			fill := strings.NewReplacer("FRONT", front, "GATE", s.server.Addr, "DIR", t.TempDir())
			file := writeFile(t, "ingress.yaml", []byte(fill.Replace(ingress.configuration)))
			var args []string
			for _, arg := range ingress.args {
				args = append(args, strings.Replace(fill.Replace(arg), "FILE", file, 1))
			}
			launch(t, name, func() bool { return responds(t, "http://"+front+"/readyz", http.StatusOK) }, args...)

			for _, upstream := range []string{"plain", "generic"} {
				for header, want := range map[string]string{"X-Api-Version": "200 2", "Paypal-Request-Id": "422"} {
					address := "http://" + front + "/proxy/" + upstream + "/" + name
					require.Equal(t, want, postWithGo(t, address, s.key, header), "Go")
					for client, script := range ordinaryClients {
						variables := fmt.Sprintf("export URL=%s/%s NAME=%s NODE=%s; ", address, client, header, nodeCommand(t, s.key, "").Path)
						require.Equal(t, want, s.run(t, variables+script), "%s with %s to %s", client, header, upstream)
					}
				}
			}
		})
	}
}
