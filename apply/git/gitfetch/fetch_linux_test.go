package gitfetch_test

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/crypto/ssh"

	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
)

const password = "p@ss:w/rd 1%"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == gitfetch.Command {
		os.Exit(gitfetch.Main())
	}
	os.Exit(m.Run())
}

// repo is a repository that is served over HTTPS, with a password and a private CA.
type repo struct {
	gitfetch.Remote
	t   *testing.T
	dir string
}

func newRepo(t *testing.T, initFlags ...string) *repo {
	t.Helper()
	need.Root(t)
	need.Program(t, "git")
	r := &repo{t: t, dir: t.TempDir()}
	r.git(append([]string{"init", "-b", "main"}, initFlags...)...)
	r.git("config", "uploadpack.allowFilter", "true")

	program, _ := exec.LookPath("git")
	backend := &cgi.Handler{Path: program, Args: []string{"http-backend"}, Root: "/infra", Stderr: io.Discard,
		Env: []string{"GIT_PROJECT_ROOT=" + r.dir + "/.git", "GIT_HTTP_EXPORT_ALL=1"}}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if _, got, _ := req.BasicAuth(); got != password {
			w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
			http.Error(w, "wrong password "+got, http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, req)
	}))
	t.Cleanup(server.Close)

	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	r.Remote = gitfetch.Remote{URL: server.URL + "/infra", Password: password, CACert: string(ca)}
	return r
}

func (r *repo) git(args ...string) string {
	r.t.Helper()
	cmd := exec.Command("git", append([]string{"-c", "user.name=t", "-c", "user.email=t@example.com"}, args...)...)
	cmd.Dir = r.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("git %s: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// commit runs a shell script in the work tree, and commits the result.
func (r *repo) commit(script string) string {
	r.t.Helper()
	r.git("-c", "alias.edit=!"+script, "edit")
	r.git("add", "-A")
	r.git("commit", "--allow-empty", "-m", "change")
	return r.git("rev-parse", "HEAD")
}

func unpack(t *testing.T, files []byte) map[string]string {
	t.Helper()
	found := map[string]string{}
	for archive := tar.NewReader(bytes.NewReader(files)); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return found
		} else if err != nil {
			t.Fatal(err)
		}
		content, _ := io.ReadAll(archive)
		found[h.Name] = fmt.Sprintf("%o %s%s", h.Mode, content, h.Linkname)
	}
}

func TestFetch(t *testing.T) {
	for _, variant := range []string{"partial", "complete", "sha256"} {
		t.Run(variant, func(t *testing.T) {
			r := newRepo(t, map[string][]string{"sha256": {"--object-format=sha256"}}[variant]...)
			r.git("config", "uploadpack.allowFilter", fmt.Sprint(variant != "complete"))
			first := r.commit(`mkdir -p apps/shop/bin; cd apps/shop; printf one >a.yml; printf run >bin/start; ` +
				`chmod +x bin/start; ln -s a.yml link; printf '* export-ignore' >.gitattributes`)
			second := r.commit("echo text >README")
			r.git("branch", "a/refs/heads/main", first)

			if head, err := gitfetch.Head(t.Context(), r.Remote, "main"); head != second {
				t.Errorf("Head = %q, %v; want %s", head, err, second)
			}
			got, err := gitfetch.Fetch(t.Context(), r.Remote, first, "apps/shop/", "")
			if want := r.git("rev-parse", "HEAD:apps/shop"); err != nil || got.Tree != want {
				t.Fatalf("Fetch returned tree %q, %v; want %s", got.Tree, err, want)
			}
			want := map[string]string{"a.yml": "644 one", "bin/": "755 ", "bin/start": "755 run", "link": "777 a.yml",
				".gitattributes": "644 * export-ignore"}
			if diff := cmp.Diff(want, unpack(t, got.Files)); diff != "" {
				t.Errorf("files (-want +got):\n%s", diff)
			}

			again, err := gitfetch.Fetch(t.Context(), r.Remote, second, "apps/shop", got.Tree)
			if err != nil || again.Tree != got.Tree || again.Files != nil {
				t.Errorf("Fetch of a known tree = %+v, %v", again, err)
			}
			root, err := gitfetch.Fetch(t.Context(), r.Remote, second, ".", "")
			if files := unpack(t, root.Files); err != nil || files["README"] != "644 text\n" || len(files) != 8 {
				t.Errorf("Fetch of the root = %v, %v", files, err)
			}
		})
	}
}

func TestRejectedCommits(t *testing.T) {
	r := newRepo(t)
	commit := r.commit(`mkdir -p up absolute lfs module/lib large many; touch file; ln -s ../file up/link; ` +
		`ln -s /absent absolute/link; echo version https://git-lfs.github.com/spec/v1 >lfs/logo.png; ` +
		`git -C module/lib init -q; git -C module/lib commit -q --allow-empty -m empty; ` +
		`truncate -s 1M large/0; for i in $(seq 64); do ln large/0 large/$i; done; cd many; seq 10001 | xargs touch`)

	for dir, want := range map[string]string{
		"absent": "does not exist", "file": "must be a directory", "module/lib": "must be a directory",
		"up": `link "link" points to "../file"`, "absolute": `points to "/absent"`, "lfs": `"logo.png" is stored in Git LFS`,
		"module": `"lib" is a submodule`, "large": "larger than 64 MiB", "many": "more than 10000 files",
	} {
		got, err := gitfetch.Fetch(t.Context(), r.Remote, commit, dir, "")
		if !errors.Is(err, gitfetch.ErrRejected) || !strings.Contains(err.Error(), want) || got.Files != nil {
			t.Errorf("Fetch of %s: %v; want a rejection with %q", dir, err, want)
		}
	}
}

func TestRepeatedTreesAreRejected(t *testing.T) {
	r := newRepo(t)
	r.commit("touch file")

	// Twelve small objects describe a trillion files.
	tree := r.git("rev-parse", "HEAD^{tree}")
	for range 12 {
		tree = r.git("-c", `alias.repeat=!printf '040000 tree `+tree+`\t%s\n' $(seq 10) | git mktree`, "repeat")
	}
	commit := r.git("commit-tree", "-m", "repeat", tree)
	r.git("update-ref", "refs/heads/main", commit)

	_, err := gitfetch.Fetch(t.Context(), r.Remote, commit, ".", "")
	if !errors.Is(err, gitfetch.ErrRejected) || !strings.Contains(err.Error(), "more than 10000 files") {
		t.Errorf("Fetch: %v; want a rejection for the number of files", err)
	}
}

func TestLargeRepository(t *testing.T) {
	tier.Slow(t, "transfers hundreds of megabytes")
	r := newRepo(t)
	r.git("config", "core.compression", "0")
	commit := r.commit(`mkdir shop data zeros; echo text >shop/a.yml; head -c 270M /dev/urandom >data/file; ` +
		`truncate -s 1M zeros/0; for i in $(seq 270); do ln zeros/0 zeros/$i; done`)

	if _, err := gitfetch.Fetch(t.Context(), r.Remote, commit, "shop", ""); err != nil {
		t.Errorf("Fetch of a small directory: %v", err)
	}
	for _, dir := range []string{"data", "zeros"} {
		if _, err := gitfetch.Fetch(t.Context(), r.Remote, commit, dir, ""); !errors.Is(err, gitfetch.ErrRejected) {
			t.Errorf("Fetch of %s: %v; want a rejection", dir, err)
		}
	}
	r.git("config", "uploadpack.allowFilter", "false")
	if _, err := gitfetch.Fetch(t.Context(), r.Remote, commit, "shop", ""); !errors.Is(err, gitfetch.ErrRejected) {
		t.Errorf("Fetch without a filter: %v; want a rejection", err)
	}
}

func TestFetchErrors(t *testing.T) {
	r := newRepo(t)
	commit := r.commit("touch file")
	if _, err := gitfetch.Head(t.Context(), r.Remote, "other"); !errors.Is(err, gitfetch.ErrNoBranch) {
		t.Errorf("Head of a missing branch: %v", err)
	}

	wrongPassword, noCA := r.Remote, r.Remote
	wrongPassword.Password, noCA.CACert = "hunter2", ""
	for _, remote := range []gitfetch.Remote{wrongPassword, noCA} {
		_, err := gitfetch.Fetch(t.Context(), remote, commit, ".", "")
		if err == nil || errors.Is(err, gitfetch.ErrRejected) || strings.Contains(err.Error(), remote.Password) {
			t.Errorf("Fetch with wrong credentials: %v", err)
		}
	}
}

func TestPasswordStaysWithItsHost(t *testing.T) {
	r := newRepo(t)
	r.commit("touch file")
	target := r.URL
	redirect := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, target+req.URL.RequestURI()[len("/infra"):], http.StatusFound)
	}))
	defer redirect.Close()

	r.URL = redirect.URL + "/infra"
	if _, err := gitfetch.Head(t.Context(), r.Remote, "main"); err == nil {
		t.Error("the target of a redirect got the password")
	}
}

func TestRedirectCannotLeaveHTTPS(t *testing.T) {
	r := newRepo(t)
	plain := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("git followed a redirect to HTTP")
	}))
	defer plain.Close()
	redirect := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, plain.URL+req.URL.RequestURI(), http.StatusFound)
	}))
	defer redirect.Close()

	r.URL = redirect.URL + "/infra"
	if _, err := gitfetch.Head(t.Context(), r.Remote, "main"); err == nil {
		t.Error("Head succeeded")
	}
}

func TestCancelKillsGit(t *testing.T) {
	need.Root(t)
	need.Program(t, "git")
	ctx, cancel := context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		cancel()
		<-req.Context().Done()
	}))
	defer server.Close() // waits until git has closed its connection

	_, err := gitfetch.Head(ctx, gitfetch.Remote{URL: server.URL + "/infra", Insecure: true}, "main")
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Head: %v", err)
	}
}

func newSigner(t *testing.T) ssh.Signer {
	t.Helper()
	private, _, err := gitfetch.NewDeployKey("")
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.ParsePrivateKey([]byte(private))
	if err != nil {
		t.Fatal(err)
	}
	return signer
}

// serveSSH serves the repository to one public key, and returns its URL.
func (r *repo) serveSSH(hostKey *atomic.Value, authorized string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	var wg sync.WaitGroup
	r.t.Cleanup(func() { l.Close(); wg.Wait() })

	authorize := func(_ ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
		if !strings.HasPrefix(authorized, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))) {
			return nil, errors.New("unknown key")
		}
		return nil, nil
	}
	wg.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			config := &ssh.ServerConfig{PublicKeyCallback: authorize}
			config.AddHostKey(hostKey.Load().(ssh.Signer))
			wg.Go(func() { r.uploadPack(conn, config) })
		}
	})
	return "ssh://git@" + l.Addr().String() + "/infra"
}

func (r *repo) uploadPack(conn net.Conn, config *ssh.ServerConfig) {
	defer conn.Close()
	server, channels, _, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	session, requests, _ := (<-channels).Accept()
	for req := range requests {
		_ = req.Reply(true, nil)
		if req.Type == "exec" {
			break
		}
	}

	cmd := exec.Command("git", "upload-pack", filepath.Join(r.dir, ".git"))
	cmd.Env, cmd.Stdin, cmd.Stdout = append(os.Environ(), "GIT_PROTOCOL=version=2"), session, session
	_ = cmd.Run()
	_, _ = session.SendRequest("exit-status", false, make([]byte, 4))
	session.Close()
	_ = server.Wait()
}

func TestSSH(t *testing.T) {
	r := newRepo(t)
	need.Program(t, "ssh")
	commit := r.commit("echo text >file")
	private, public, err := gitfetch.NewDeployKey("drover shop")
	if err != nil {
		t.Fatal(err)
	}
	var hostKey atomic.Value
	hostKey.Store(newSigner(t))

	remote := gitfetch.Remote{URL: r.serveSSH(&hostKey, public), SSHKey: private}
	u, _ := gitfetch.ParseURL(remote.URL, false)
	if remote.HostKey, err = gitfetch.ScanHostKey(t.Context(), u); err != nil {
		t.Fatal(err)
	}
	if got, err := gitfetch.Fetch(t.Context(), remote, commit, ".", ""); err != nil || len(unpack(t, got.Files)) != 1 {
		t.Errorf("Fetch: %v", err)
	}

	otherKey := remote
	otherKey.SSHKey, _, _ = gitfetch.NewDeployKey("")
	_, err = gitfetch.Head(t.Context(), otherKey, "main")
	if err == nil || errors.Is(err, gitfetch.ErrHostKeyChanged) {
		t.Errorf("Head with an unknown key: %v", err)
	}

	hostKey.Store(newSigner(t))
	pinned, _ := gitfetch.Fingerprint(remote.HostKey)
	_, err = gitfetch.Head(t.Context(), remote, "main")
	if !errors.Is(err, gitfetch.ErrHostKeyChanged) || !strings.Contains(err.Error(), pinned) {
		t.Errorf("Head with a changed host key: %v", err)
	}
}
