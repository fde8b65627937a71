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

// secureScenario is a cluster created by `drover up`.
type secureScenario struct {
	bed   *testbed.Testbed
	via   *testbed.Node
	image string
	ca    *testbed.ACME
}

// TestSecureCluster checks secrets, CA rotation and ACME certificates on three nodes that joined with a token.
func TestSecureCluster(t *testing.T) {
	t.Parallel()
	s := &secureScenario{ca: &testbed.ACME{Dir: t.TempDir()}}
	s.bed = newCluster(t, testbed.Options{Servers: 3, Driver: testbed.DriverContainerd,
		ConfigFor: func(host net.IP) string {
			return s.ca.AgentConfig(host) + fmt.Sprintf(`drivers {
  containerd {
    registry "%s:5000" { plain_http = true }
  }
}`, host)
		}})
	s.via, s.image = s.bed.Nodes[0], helloImage(t)
	runSteps(t, []step{
		{"a secret is never written to disk", s.secrets}, {"users keep access when the CA is rotated", s.rotate},
		{"certificates are ordered", s.certificates},
	})
}

// rotate replaces the cluster's CA twice. A user who trusts the first one still reaches every agent over HTTPS.
func (s *secureScenario) rotate(t *testing.T) {
	for range 2 {
		wantOutput(t, command(t, s.via, 0, "operator", "ca", "rotate"), "Rotated the keys of 3 members")
		for _, n := range s.bed.Nodes {
			wantOutput(t, command(t, n, 0, "node", "status"), n.Name)
		}
	}
}

// secrets runs a container that uses a variable in its environment, its arguments, a file and its registry credentials.
func (s *secureScenario) secrets(t *testing.T) {
	const canary = "canary-7hq2xw9z"
	command(t, s.via, 0, "var", "put", "app/db", "user=bob", "password="+canary)
	w := helloJob{ID: "vault", Count: 1, Node: s.via.Name, Task: `secret "db" { path = "app/db" }`,
		Env: map[string]string{"HELLO_VERSION": "${secret.db.password}"}, Config: `args = ["${secret.db.password}"]
        auth {
          username = "${secret.db.user}"
          password = "${secret.db.password}"
        }`, Group: `service {
      name = "vault"
      port = "http"
      ingress {}
    }`}
	w.Image = privateImage(t, s.bed, "bob", canary)
	file := w.file(t)
	output := command(t, s.via, 0, "job", "run", file)
	eventually(t, 20*time.Second, "the task has the secret", func(ctx context.Context) error {
		r, err := testbed.Get(ctx, s.via.IP.String(), "")
		if err == nil && r.Version != canary {
			err = fmt.Errorf("it has %q", r.Version)
		}
		return err
	})
	// exits with 1 because its port is in use
	wantOutput(t, command(t, s.via, 1, "alloc", "exec", "vault", "/proc/1/exe"), "version "+canary)

	output += command(t, s.via, 0, "job", "plan", file) + command(t, s.via, 0, "alloc", "status", "--json", "vault") +
		command(t, s.via, 0, "operator", "api", "/v1/event/stream?index=1&follow=false")
	if strings.Contains(output, canary) {
		t.Errorf("commands show the secret:\n%s", output)
	}
	command(t, s.via, 0, "operator", "snapshot", "save", filepath.Join(s.bed.Dir, "backup.snap"))
	command(t, s.via, 0, "operator", "debug", "--duration", "1s", "--output", s.bed.Dir)
	// From here, the machines' disks are visible without their mounts. The task prints the secret as its version.
	found := filesWith(t, s.bed.Dir, canary)
	onlyLogAndItsLink := len(found) == 2 && found[1] == filepath.Join(filepath.Dir(found[0]), "alloc/logs/t.stdout") &&
		filepath.Base(found[0]) == ".t.stdout"
	if !onlyLogAndItsLink {
		t.Errorf("the secret is in %q, want it only in the task's output", found)
	}
	command(t, s.via, 0, "job", "stop", "--purge", "vault")
	eventually(t, 20*time.Second, "the secret is removed from the node's memory", func(context.Context) error {
		if found := filesWith(t, s.via.Path("/run/drover"), canary); len(found) > 0 {
			return fmt.Errorf("it is in %q", found)
		}
		return nil
	})
}

// privateImage serves the image of hello from a registry that requires a login, and returns its reference.
func privateImage(t *testing.T, bed *testbed.Testbed, user, password string) string {
	t.Helper()
	addr := net.JoinHostPort(bed.Wire.HostIP().String(), "5000")
	l, err := net.Listen("tcp", addr)
	must(t, err)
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
	ref, otherErr := name.ParseReference(addr+"/hello:1", name.Insecure)
	if err = errors.Join(err, otherErr); err == nil {
		err = remote.Write(ref, img, remote.WithAuth(&authn.Basic{Username: user, Password: password}),
			remote.WithTransport(&http.Transport{}))
	}
	must(t, err)
	return ref.String()
}

// filesWith returns the files below dir that contain text, also after decompression.
func filesWith(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil // files may disappear during the walk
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
	must(t, err)
	return found
}
