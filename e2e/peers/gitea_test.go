package peers

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	giteaUser     = "acme"
	giteaPassword = "correct-horse-1"

	// giteaSettings turn off everything that contacts other hosts.
	giteaSettings = `RUN_USER = %[1]s
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = %[2]s
HTTP_PORT = 3001
ROOT_URL = https://%[2]s:3000/
LOCAL_ROOT_URL = http://%[2]s:3001/
OFFLINE_MODE = true
START_SSH_SERVER = true
BUILTIN_SSH_SERVER_USER = git
SSH_LISTEN_HOST = %[2]s
SSH_PORT = 2222
SSH_SERVER_HOST_KEYS = %[3]s/host_key
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2_v1
[webhook]
ALLOWED_HOST_LIST = private
[openid]
ENABLE_OPENID_SIGNIN = false
[picture]
DISABLE_GRAVATAR = true
ENABLE_FEDERATED_AVATAR = false
[repository]
DISABLE_MIGRATIONS = true
[mirror]
ENABLED = false
[actions]
ENABLED = false
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Error
`
)

// gitea is Gitea with its built-in SSH server, behind a reverse proxy whose certificate is from a private CA.
type gitea struct {
	dir, host string
	env       []string
	server    *exec.Cmd
	token     string // may read repositories and post commit statuses

	mu       sync.Mutex
	requests []string // the client's IP address and the path of each request to the proxy
}

// newGitea starts Gitea on an address. Its webhooks trust the CA in a file.
func newGitea(t *testing.T, at net.IP, caFile string) *gitea {
	t.Helper()
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	g := &gitea{dir: t.TempDir(), host: at.String()}
	g.env = []string{"PATH=" + peersDir() + ":" + os.Getenv("PATH"), "HOME=" + g.dir, "SSL_CERT_FILE=" + caFile}
	gitWriteFile(t, filepath.Join(g.dir, "app.ini"), fmt.Sprintf(giteaSettings, me.Username, at, g.dir))

	g.startProxy(t, at)
	t.Cleanup(g.stop)
	g.start(t)
	create := g.command("admin", "user", "create", "--admin", "--username", giteaUser, "--password", giteaPassword,
		"--email", "acme@example.com", "--must-change-password=false")
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("create a user: %v\n%s", err, out)
	}

	var token struct{ SHA1 string }
	request := map[string]any{"name": "drover", "scopes": []string{"write:repository"}}
	g.api(t, "POST", "users/acme/tokens", request, &token)
	g.token = token.SHA1
	return g
}

func (g *gitea) command(args ...string) *exec.Cmd {
	args = append(args, "--config", filepath.Join(g.dir, "app.ini"), "--work-path", g.dir)
	cmd := exec.Command(filepath.Join(peersDir(), "gitea"), args...)
	cmd.Env = g.env
	return cmd
}

func (g *gitea) start(t *testing.T) {
	t.Helper()
	g.server = g.command("web")
	g.server.Stderr = os.Stderr
	if err := g.server.Start(); err != nil {
		t.Fatal(err)
	}

	_, err := waitfor.Poll(t.Context(), 2*commandTimeout, time.Second/4, func(context.Context) error {
		res, err := http.Get("http://" + g.host + ":3001/api/healthz")
		if err != nil {
			return err
		}
		return res.Body.Close()
	})
	if err != nil {
		t.Fatal(err)
	}
}

func (g *gitea) stop() {
	if g.server != nil && g.server.Process != nil {
		_, _ = g.server.Process.Kill(), g.server.Wait()
	}
}

// replaceHostKey restarts Gitea with a new SSH host key.
func (g *gitea) replaceHostKey(t *testing.T) {
	t.Helper()
	g.stop()
	if err := os.Remove(filepath.Join(g.dir, "host_key")); err != nil {
		t.Fatal(err)
	}
	g.start(t)
}

func (g *gitea) caFile() string { return filepath.Join(g.dir, "ca.pem") }

func (g *gitea) startProxy(t *testing.T, at net.IP) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "gitea"}, IPAddresses: []net.IP{at}, IsCA: true,
		BasicConstraintsValid: true, NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	gitWriteFile(t, g.caFile(), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})))

	l, err := net.Listen("tcp", g.host+":3000")
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: g.host + ":3001"})
	record := func(w http.ResponseWriter, r *http.Request) {
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		g.mu.Lock()
		g.requests = append(g.requests, client+" "+r.URL.Path)
		g.mu.Unlock()
		proxy.ServeHTTP(w, r)
	}
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(record)},
		TLS: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}}}
	server.StartTLS()
	t.Cleanup(server.Close)
}

// count returns the number of requests to the proxy whose address and path contain text.
func (g *gitea) count(text string) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return strings.Count(strings.Join(g.requests, "\n"), text)
}

// api sends a request to Gitea's API, and decodes the response into out unless that is nil.
func (g *gitea) api(t *testing.T, method, path string, in, out any) {
	t.Helper()
	body, _ := json.Marshal(in)
	target := "http://" + g.host + ":3001/api/v1/" + path
	req, _ := http.NewRequestWithContext(t.Context(), method, target, bytes.NewReader(body))
	req.SetBasicAuth(giteaUser, giteaPassword)
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()

	body, err = io.ReadAll(res.Body)
	if err == nil && out != nil {
		err = json.Unmarshal(body, out)
	}
	if err != nil || res.StatusCode >= 300 {
		t.Fatalf("%s %s: %s, %v: %s", method, path, res.Status, err, body)
	}
}

// repository is a private repository in Gitea, with a clone.
type repository struct {
	gitea     *gitea
	name, dir string
}

func (g *gitea) newRepository(t *testing.T, name string) *repository {
	t.Helper()
	g.api(t, "POST", "user/repos", map[string]any{"name": name, "private": true, "default_branch": "main"}, nil)
	r := &repository{gitea: g, name: name, dir: t.TempDir()}
	r.git(t, "init", "-b", "main")
	r.git(t, "remote", "add", "origin", "http://"+giteaUser+":"+giteaPassword+"@"+g.host+":3001/acme/"+name)
	return r
}

func (r *repository) httpsURL() string {
	return "https://" + r.gitea.host + ":3000/acme/" + r.name + ".git"
}

func (r *repository) sshURL() string {
	return "ssh://git@" + r.gitea.host + ":2222/acme/" + r.name + ".git"
}

func (r *repository) git(t *testing.T, args ...string) string {
	t.Helper()
	identity := []string{"-c", "user.name=acme", "-c", "user.email=acme@example.com"}
	cmd := exec.CommandContext(t.Context(), "git", append(identity, args...)...)
	cmd.Dir, cmd.Env = r.dir, r.gitea.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("git %s: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// push writes files, given as pairs of a name and a text, and pushes the clone's content. It returns the commit.
func (r *repository) push(t *testing.T, files ...string) string {
	t.Helper()
	for i := 0; i < len(files); i += 2 {
		gitWriteFile(t, filepath.Join(r.dir, files[i]), files[i+1])
	}
	r.git(t, "add", "--all")
	r.git(t, "commit", "--allow-empty", "-m", "Change")
	r.git(t, "push", "origin", "main")
	return r.git(t, "rev-parse", "HEAD")
}

// awaitStatus waits until the newest status of a commit has a state.
func (r *repository) awaitStatus(t *testing.T, commit, want string) {
	t.Helper()
	_, err := waitfor.Poll(t.Context(), commandTimeout, time.Second/2, func(context.Context) error {
		var status struct {
			State    string
			Statuses []struct{ Description string }
		}
		r.gitea.api(t, "GET", "repos/acme/"+r.name+"/commits/"+commit+"/status", nil, &status)
		if status.State != want || len(status.Statuses) == 0 {
			return fmt.Errorf("commit %.7s has the status %+v, want %s", commit, status, want)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func gitWriteFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
