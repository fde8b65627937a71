package testbed

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"golang.org/x/crypto/bcrypt"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	registryConfig = `version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: registry}}
http: {addr: %q, tls: {certificate: registry.pem, key: registry.key}}
`
	registryAuth = "auth: {htpasswd: {realm: registry, path: htpasswd}}\n"
)

// Registry is Debian's docker-registry with TLS. Nodes reach it through a TCP proxy that meters what it sends.
type Registry struct {
	Dir            string // for its files
	User, Password string // "" means that it needs no login

	Sent           atomic.Int64 // bytes
	BytesPerSecond atomic.Int64 // limits each connection; 0 means no limit

	host    net.IP
	cert    []byte
	certErr error
	stop    context.CancelFunc
	running sync.WaitGroup
}

// AgentConfig makes agents trust the registry. It is a value for Options.ConfigFor, and must be called before Start.
func (r *Registry) AgentConfig(host net.IP) string {
	if r.host == nil {
		r.host = host
		r.cert, r.certErr = writeCertificate(host, r.file("registry.pem"), r.file("registry.key"))
	}
	return fmt.Sprintf("drivers {\ncontainerd {\nregistry %q {\nca_file = %q\n}\n}\n}\n", r.Addr(),
		r.file("registry.pem"))
}

// Addr returns the host and port in the names of its images.
func (r *Registry) Addr() string { return net.JoinHostPort(r.host.String(), "5000") }

func (r *Registry) backend() string { return net.JoinHostPort(r.host.String(), "5001") }

func (r *Registry) file(name string) string { return filepath.Join(r.Dir, name) }

func (r *Registry) configure() error {
	config := fmt.Sprintf(registryConfig, r.backend())
	if r.User != "" {
		config += registryAuth
	}

	hash, err := bcrypt.GenerateFromPassword([]byte(r.Password), bcrypt.MinCost)
	return errors.Join(r.certErr, err, os.WriteFile(r.file("registry.yml"), []byte(config), 0o600),
		os.WriteFile(r.file("htpasswd"), fmt.Appendf(nil, "%s:%s\n", r.User, hash), 0o600))
}

// Start starts the registry and waits until it listens. Call Stop even if it fails.
func (r *Registry) Start(ctx context.Context) error {
	ctx, r.stop = context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, "docker-registry", "serve", "registry.yml")
	cmd.Dir, cmd.SysProcAttr = r.Dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := errors.Join(cmd.Err, r.configure()); err != nil {
		return err
	}

	proxy, err := net.Listen("tcp", r.Addr())
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = proxy.Close() })
	r.running.Go(func() {
		for conn, err := proxy.Accept(); err == nil; conn, err = proxy.Accept() {
			r.running.Go(func() { r.forward(ctx, conn) })
		}
	})

	r.running.Go(func() {
		runtime.LockOSThread() // Pdeathsig fires when the starting thread exits
		defer runtime.UnlockOSThread()
		output, err := cmd.CombinedOutput()
		if ctx.Err() == nil {
			fmt.Fprintf(os.Stderr, "docker-registry has exited: %v\n%s", err, output)
		}
	})
	_, err = waitfor.Poll(ctx, time.Minute, 50*time.Millisecond, func(context.Context) error {
		conn, err := net.Dial("tcp", r.backend())
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return err
}

func (r *Registry) forward(ctx context.Context, client net.Conn) {
	defer client.Close()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })()
	server, err := net.Dial("tcp", r.backend())
	if err != nil {
		return
	}
	r.running.Go(func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	})

	for buf := make([]byte, 256<<10); ; {
		n, readErr := server.Read(buf)
		r.Sent.Add(int64(n))
		if limit := r.BytesPerSecond.Load(); limit > 0 {
			_ = pause.For(ctx, time.Duration(n)*time.Second/time.Duration(limit))
		}
		if _, err := client.Write(buf[:n]); err != nil || readErr != nil {
			return
		}
	}
}

// Stop kills the registry, so that connections are refused. It may be called again.
func (r *Registry) Stop() {
	r.stop()
	r.running.Wait()
}

// Push pushes an image of examples/hello that reports a version, and has padding random bytes in its only layer. It
// returns the image's reference and the layer's size.
func (r *Registry) Push(ctx context.Context, hello, tag, version string, padding int) (string, int64, error) {
	random := make([]byte, padding)
	_, _ = rand.Read(random) // never fails
	img, err := image.Build(hello, image.Config{
		Env: []string{"HELLO_VERSION=" + version}, Files: map[string]string{"/padding": string(random)},
	})
	if err != nil {
		return "", 0, err
	}
	manifest, err := img.Manifest()
	if err != nil {
		return "", 0, err
	}
	return r.Addr() + "/" + tag, manifest.Layers[0].Size, r.PushImage(ctx, tag, img)
}

// PushImage pushes an image, which nodes then pull as Addr()/tag.
func (r *Registry) PushImage(ctx context.Context, tag string, img v1.Image) error {
	target, err := name.NewTag(r.backend() + "/" + tag)
	if err != nil {
		return err
	}

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(r.cert)
	return remote.Push(target, img, remote.WithContext(ctx),
		remote.WithTransport(&http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}),
		remote.WithAuth(&authn.Basic{Username: r.User, Password: r.Password}))
}

// CAFile returns the path of the certificate that clients must trust.
func (r *Registry) CAFile() string { return r.file("registry.pem") }
