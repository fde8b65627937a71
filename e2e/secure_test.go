package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
)

// secure is a cluster that began with `drover up`.
type secure struct {
	h     *testbed.Testbed
	via   *testbed.Node
	image string
	ca    *pebble
}

// TestSecureCluster is about what three machines that joined by an invitation keep secret, rotate, and order.
func TestSecureCluster(t *testing.T) {
	t.Parallel()
	s := &secure{ca: &pebble{dir: t.TempDir()}}
	s.h = form(t, testbed.Options{Servers: 3, Driver: testbed.DriverContainerd,
		ConfigFor: func(host net.IP) string {
			return fmt.Sprintf(`ingress {
  acme {
    directory = "https://%s:14000/dir"
    ca_file   = %q
  }
}
drivers {
  containerd {
    registry "%[1]s:5000" { plain_http = true }
  }
}`, host, s.ca.file("cert.pem"))
		}})
	s.via, s.image = s.h.Nodes[0], helloImage(t)
	inTurn(t, []chapter{
		{"a secret is on no disk", s.secrets}, {"users keep access when the CA is rotated", s.rotate},
		{"certificates are ordered", s.certificates},
	})
}

// rotate replaces the cluster's CA twice. A user who trusts the first one still reaches every agent over HTTPS.
func (s *secure) rotate(t *testing.T) {
	for range 2 {
		says(t, command(t, s.via, 0, "operator", "ca", "rotate"), "replaced the keys of 3 members")
		for _, n := range s.h.Nodes {
			says(t, command(t, n, 0, "node", "status"), n.Name)
		}
	}
}

// secrets has a container use a variable in its environment, its arguments, a file and its registry's login.
func (s *secure) secrets(t *testing.T) {
	const canary = "canary-7hq2xw9z"
	command(t, s.via, 0, "var", "put", "app/db", "user=bob", "password="+canary)
	w := work{id: "vault", copies: 1, image: "-", node: s.via.Name, task: `secret "db" { path = "app/db" }`,
		env: map[string]string{"HELLO_VERSION": "${secret.db.password}"}, config: `args = ["${secret.db.password}"]
        auth {
          username = "${secret.db.user}"
          password = "${secret.db.password}"
        }`, group: `service {
      name = "vault"
      port = "http"
      ingress {}
    }`}
	text, err := os.ReadFile(w.file(t))
	if err != nil {
		t.Fatal(err)
	}
	file := jobFile(t, strings.Replace(string(text), "file://-", privateImage(t, s.h, "bob", canary), 1))
	said := command(t, s.via, 0, "job", "run", file)
	eventually(t, 20*time.Second, "the task knows the secret", func(ctx context.Context) error {
		r, err := get(ctx, "http://"+s.via.IP.String())
		if err == nil && r.Version != canary {
			err = fmt.Errorf("it has %q", r.Version)
		}
		return err
	})
	says(t, command(t, s.via, 1, "alloc", "exec", "vault", "/proc/1/exe"), "version "+canary) // its port is taken

	said += command(t, s.via, 0, "job", "plan", file) + command(t, s.via, 0, "alloc", "status", "--json", "vault") +
		command(t, s.via, 0, "operator", "api", "/v1/event/stream?index=1&follow=false")
	if strings.Contains(said, canary) {
		t.Errorf("commands show the secret:\n%s", said)
	}
	command(t, s.via, 0, "operator", "snapshot", "save", filepath.Join(s.h.Dir, "backup.snap"))
	command(t, s.via, 0, "operator", "debug", "--duration", "1s", "--output", s.h.Dir)
	// From here the machines' disks are seen without what is mounted there. The task prints its version.
	if found := filesWith(t, s.h.Dir, canary); len(found) != 1 || !strings.Contains(found[0], "t.stdout") {
		t.Errorf("the secret is in %q, want it in the task's own output alone", found)
	}
	command(t, s.via, 0, "job", "stop", "--purge", "vault")
	eventually(t, 20*time.Second, "it has left the node's memory", func(context.Context) error {
		if found := filesWith(t, s.via.Path("/run/drover"), canary); len(found) > 0 {
			return fmt.Errorf("it is in %q", found)
		}
		return nil
	})
}

// privateImage serves the image of hello to who logs in, and returns its name.
func privateImage(t *testing.T, h *testbed.Testbed, user, password string) string {
	t.Helper()
	addr := net.JoinHostPort(h.Wire.HostIP().String(), "5000")
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	guard := func(w http.ResponseWriter, q *http.Request) {
		if u, p, _ := q.BasicAuth(); u != user || p != password {
			w.Header().Set("WWW-Authenticate", `Basic realm="images"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		images.ServeHTTP(w, q)
	}
	srv := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(guard)}}
	srv.Start()
	t.Cleanup(srv.Close)
	img, err := image.Build(env.hello, image.Config{})
	ref, bad := name.ParseReference(addr+"/hello:1", name.Insecure)
	if err = errors.Join(err, bad); err == nil {
		err = remote.Write(ref, img, remote.WithAuth(&authn.Basic{Username: user, Password: password}),
			remote.WithTransport(&http.Transport{}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return ref.String()
}

// filesWith are the files below a directory that have a text, also compressed.
func filesWith(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil // files come and go
		}
		data, _ := os.ReadFile(path)
		if z, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
			data, _ = io.ReadAll(z)
		}
		if bytes.Contains(data, []byte(text)) {
			found = append(found, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
