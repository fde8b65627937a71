package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/auth/trust"
)

// workerKey checks that root on a worker gains no server privileges from the node's key or from its agent's socket.
func (s *isolation) workerKey(t *testing.T) {
	var keys struct{ Certificate, Key []byte }
	text, err := os.ReadFile(s.worker.Path(filepath.Join(s.worker.Dir, "data", trust.File)))
	if err == nil {
		err = json.Unmarshal(text, &keys)
	}
	key, keyErr := x509.ParsePKCS8PrivateKey(keys.Key)
	if err != nil || keyErr != nil {
		t.Fatal(err, keyErr)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
		Certificates:       []tls.Certificate{{Certificate: [][]byte{keys.Certificate}, PrivateKey: key}},
		InsecureSkipVerify: true, // the test's own server
	}}}
	dir := strings.TrimSpace(s.victim(t, 0, "volume", "status", "-t", "{{.Dir}}", canary+"-ledger"))
	for _, c := range []struct {
		method, path, body string
		want               int
	}{
		{http.MethodGet, "ping", "", http.StatusOK},
		{http.MethodGet, "volume/" + dir, "", http.StatusForbidden},
		{http.MethodPut, "volume", fmt.Sprintf(`{"Name": "canary-ledger", "Dir": %q, "Remove": true}`, dir),
			http.StatusForbidden},
	} {
		url := fmt.Sprintf("https://%s:4647/v1/node-protocol/%s", s.server.IP, c.path)
		req, err := http.NewRequestWithContext(t.Context(), c.method, url, strings.NewReader(c.body))
		must(t, err)
		res, err := client.Do(req)
		must(t, err)
		if err := res.Body.Close(); err != nil || res.StatusCode != c.want {
			t.Errorf("%s %s: %s, %v; want status %d", c.method, c.path, res.Status, err, c.want)
		}
	}

	out, err := s.worker.Run(t.Context(), env.drover, "image", "import", s.probeImage(t, "worker"))
	if err == nil {
		t.Error("root of a worker has imported an image")
	}
	wantOutput(t, out, "image:write")
	command(t, s.server, 0, "job", "run", s.file(t, container{ID: "from", Type: "batch",
		Config: `args = ["read", "/from"]`}))
	wantOutput(t, command(t, s.server, 0, "alloc", "logs", "from"), "original")
}

func (s *isolation) abuse(t *testing.T) {
	for _, text := range []string{
		`{{ $m := sprig_dict }}{{ $_ := sprig_set $m "self" $m }}{{ $m }}`,
		`{{ $s := "a" }}{{ range 60 }}{{ $s = print $s $s }}{{ end }}`,
	} {
		template := fmt.Sprintf("template {\n destination = \"local/out\"\n data = %q\n}", text)
		wantOutput(t, s.fails(t, container{ID: "render", Config: `args = ["print", "done"]`, Task: template}), "template")
	}

	tags := []string{"routers.deep.rule=Host(`deep.example.org`)", "routers.deep.middlewares=m0"}
	for i := range 9 {
		next := strings.Repeat(fmt.Sprintf(",m%d", i+1), 12)[1:]
		tags = append(tags, fmt.Sprintf("middlewares.m%d.chain.middlewares=%s", i, next))
	}
	tags = append(tags, "middlewares.m9.retry.attempts=2")
	out, _ := s.try(t, "job", "plan", s.file(t, container{ID: "deep", Group: routed("deep", "", tags...)}))
	wantOutput(t, out, "middleware", "requests that depend on it are rejected")

	// A DNS header without a question must not break an open connection to the ingress.
	c, err := net.Dial("tcp", net.JoinHostPort(s.server.IP.String(), "80"))
	must(t, err)
	defer func() { _ = c.Close() }() // nothing to flush
	responses := bufio.NewReader(c)
	for range 2 {
		fmt.Fprintf(c, "HEAD / HTTP/1.1\r\nHost: %s\r\n\r\n", victimHost)
		res, err := http.ReadResponse(responses, &http.Request{Method: http.MethodHead})
		if err != nil || res.StatusCode != http.StatusOK || res.Body.Close() != nil {
			t.Fatalf("the ingress responds with %+v, %v", res, err)
		}
		s.tenant(t, 0, "alloc", "exec", "site", "/bin/probe", "udp", "169.254.53.53:53", "123401000001000000000000")
	}

	api, err := net.Dial("tcp", s.server.HostPort())
	must(t, err)
	defer func() { _ = api.Close() }() // nothing to flush
	header := io.MultiReader(strings.NewReader("GET /v1/jobs HTTP/1.1\r\nX: "), io.LimitReader(letters{}, 64<<20))
	if n, err := io.Copy(api, header); err == nil {
		t.Errorf("the API has read a header of %d bytes", n)
	}
}

// letters is an endless reader of the letter a.
type letters struct{}

func (letters) Read(p []byte) (int, error) { return copy(p, strings.Repeat("a", len(p))), nil }

func (s *isolation) requests(t *testing.T) {
	request := func(path string, want int, header ...string) (http.Header, string) {
		t.Helper()
		res, body, err := s.request(t.Context(), tenantHost, path, header...)
		must(t, err)
		if res.StatusCode != want {
			t.Errorf("%s: %s, want status %d", path, res.Status, want)
		}
		return res.Header, body
	}
	for _, path := range []string{"/admin", "//admin", "/x/../admin", "/%61dmin"} {
		request(path, http.StatusUnauthorized)
	}
	request("/staff", http.StatusInternalServerError) // its middleware has an unsupported option
	wantOutput(t, s.tenant(t, 0, "ingress", "list"), "ipstrategy")

	header, body := request("/admin/a%2Fb", http.StatusOK, "Authorization", "Basic dTpw", "Connection", "X-User",
		"X_User", "forged", "X-Forwarded-Uri", "forged", "X_Forwarded_For", "forged")
	wantOutput(t, body, "path /admin/a%2Fb", "X-User: u")
	wantHidden(t, body, "forged")
	if got, has := header["Content-Type"]; has {
		t.Errorf("the ingress added the Content-Type %q", got)
	}
}

func (s *isolation) policies(t *testing.T) {
	command(t, s.server, 0, "acl", "policy", "apply", "writer", jobFile(t, `namespace "*" {
  variables {
    path "canary/secret/*" { capabilities = ["deny"] }
  }
}
namespace "bank" {
  policy = "write"
  variables {
    path "*" { capabilities = ["read"] }
  }
}`))
	token := s.token(t, "writer")
	s.victim(t, 0, "var", "put", "canary/secret/key", "a=1")
	s.victim(t, 0, "--token", token, "var", "get", "canary/db")
	s.victim(t, 1, "--token", token, "var", "get", "canary/secret/key")

	text, err := os.ReadFile(helloJob{ID: "canary-raw", Count: 1, Group: fastUpdate}.file(t))
	must(t, err)
	s.victim(t, 0, "job", "run", jobFile(t, strings.Replace(string(text), `"exec"`, `"raw_exec"`, 1)))
	out, err := s.server.Drover(t.Context(), "--namespace", "bank", "--token", token, "alloc", "exec", "canary-raw",
		"/bin/true")
	if err == nil {
		t.Error("a token without host-access has run a command on the node")
	}
	wantOutput(t, out, "host-access")
	s.victim(t, 0, "job", "stop", "--purge", "canary-raw")
}

func (s *isolation) output(t *testing.T) {
	viewer := s.token(t, "viewer")
	for range 2 {
		eventually(t, 30*time.Second, "the check has output", func(ctx context.Context) error {
			out, err := s.server.Drover(ctx, "--namespace", "bank", "--token", viewer, "alloc", "checks", canary)
			wantHidden(t, out, canary+"-secret")
			if err == nil && !strings.Contains(out, "connected with [redacted]") {
				err = fmt.Errorf("the output is %s", out)
			}
			return err
		})
		must(t, s.server.KillAgent(t.Context()))
		must(t, s.server.StartAgent())
	}
	if _, err := s.bed.WaitReady(t.Context(), time.Minute); err != nil {
		t.Fatal(err)
	}

	s.tenant(t, 1, "job", "run", s.file(t, container{ID: "odd", Type: "batch", Group: noRetries,
		Config: `entrypoint = ["/none\u001b]0;title\u0007"]`}))
	for _, args := range [][]string{{"health"}, {"job", "status", "odd"}, {"alloc", "status", "odd"}} {
		out, _ := s.server.Drover(t.Context(), append([]string{"--namespace", "shop"}, args...)...)
		wantOutput(t, out, "title")
		wantHidden(t, out, "\x1b")
	}
}
