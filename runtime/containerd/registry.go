package containerd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/remotes/docker"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime/netguard"
)

// PullConfig configures image pulls. The zero value pulls anonymously from each image's own registry.
type PullConfig struct {
	Timeout      time.Duration // default time without data after which a pull fails; 0 means 5 minutes
	StallTimeout time.Duration // time without data after which a download is retried; 0 means 2 minutes
	// PlainHTTP lists the registry hosts ("10.0.0.1:5000"), besides loopback, that are accessed without TLS.
	PlainHTTP    []string
	Registries   map[string]Registry // by host: "docker.io", "10.0.0.1:5000"
	DockerConfig string              // credentials file in the format of docker login; "" means none
	// Helper names the program docker-credential-<Helper>, which is used for registries without other credentials.
	Helper string
}

// Registry is a node's configuration for one registry.
type Registry struct {
	Mirrors []string // tried in order before the registry; each is a host, or a URL with a scheme or a path
	// OverridePath uses the path of each mirror URL as its API root. Otherwise /v2 is appended if it is missing.
	OverridePath bool
	PlainHTTP    bool
	Username     string
	Password     string
	CAFile       string // CA certificates to trust in addition to the system's
	SkipVerify   bool   // do not verify the registry's certificate
}

// registry returns the node's configuration for a registry.
func (c PullConfig) registry(host string) Registry {
	r, ok := c.Registries[host]
	if !ok {
		r = c.Registries[taskconfig.CanonicalRegistry(host)]
	}
	if slices.Contains(c.PlainHTTP, host) {
		r.PlainHTTP = true
	}
	return r
}

// exceptions returns what a confined pull from a registry may reach. Clusters often publish a registry on their nodes.
func (c PullConfig) exceptions(host string) netguard.Exceptions {
	trusted := slices.Clone(c.PlainHTTP)
	for name, r := range c.Registries {
		trusted = append(trusted, name)
		for _, address := range r.Mirrors {
			if u, err := ParseMirror(address); err == nil {
				trusted = append(trusted, u.Host)
			}
		}
	}
	return netguard.Exceptions{OnNodes: host, Trusted: trusted}
}

func (c PullConfig) timeout() time.Duration { return cmp.Or(c.Timeout, taskconfig.DefaultPullTimeout) }

func (c PullConfig) stallTimeout() time.Duration { return cmp.Or(c.StallTimeout, 2*time.Minute) }

// registryHost returns the connection settings for a registry or a mirror.
func (d *Driver) registryHost(ctx context.Context, p *pullState, host string, mirror bool) (docker.RegistryHost,
	error) {
	r := d.cfg.Pulls.registry(host)
	transport := &pullTransport{driver: d, pull: p}
	if mirror {
		transport.mirror = host
	}
	client, err := transport.client(r, netguard.FromContext(ctx), d.cfg.Pulls.exceptions(host))
	if err != nil {
		return docker.RegistryHost{}, err
	}
	local, err := docker.MatchLocalhost(host)
	if err != nil {
		return docker.RegistryHost{}, err
	}
	h := docker.RegistryHost{Client: client, Host: host, Scheme: "https", Path: "/v2",
		Capabilities: docker.HostCapabilityPull | docker.HostCapabilityResolve}
	if r.PlainHTTP || local && r.CAFile == "" && !r.SkipVerify {
		h.Scheme = "http"
	}
	if host == taskconfig.DockerHub {
		h.Host = "registry-1.docker.io"
	}

	tokens := *transport
	tokens.token = true
	h.Authorizer = docker.NewDockerAuthorizer(docker.WithAuthClient(&http.Client{Transport: &tokens}),
		docker.WithAuthCreds(func(authHost string) (string, string, error) {
			if authHost != h.Host { // the target of a redirect
				return "", "", nil
			}
			return d.login(ctx, p, host)
		}))
	return h, nil
}

// mirror returns the connection settings for a mirror, which is given as a host or a URL.
func (d *Driver) mirror(ctx context.Context, p *pullState, address string, overridePath bool) (docker.RegistryHost,
	error) {
	host, err := ParseMirror(address)
	if err != nil {
		return docker.RegistryHost{}, err
	}
	h, err := d.registryHost(ctx, p, host.Host, true)
	if host.Scheme != "" {
		h.Scheme = host.Scheme
	}
	h.Path = apiRoot(host.Path, overridePath)
	return h, err
}

// apiRoot returns the root of a registry's API for the path of its URL. As in containerd's hosts.toml, the path may
// include /v2.
func apiRoot(path string, override bool) string {
	path = strings.TrimRight(path, "/")
	if override || strings.HasSuffix(path, "/v2") {
		return path
	}
	return path + "/v2"
}

// ParseMirror parses the address of a mirror. The scheme is "" if the address has none.
func ParseMirror(address string) (*url.URL, error) { return taskconfig.ParseMirror(address) }

// client returns an HTTP client with timeouts for everything but the body, which stallBody covers.
func (t *pullTransport) client(r Registry, guard *netguard.Guard, except netguard.Exceptions) (*http.Client, error) {
	base := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		TLSHandshakeTimeout:   10 * time.Second,
		ResponseHeaderTimeout: 30 * time.Second,
		ForceAttemptHTTP2:     true,
		MaxIdleConns:          8,
		IdleConnTimeout:       10 * time.Second,
	}
	guard.Restrict(base, net.Dialer{Timeout: 10 * time.Second, KeepAlive: 30 * time.Second}, except)

	if r.CAFile != "" || r.SkipVerify {
		base.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: r.SkipVerify}
	}
	if r.CAFile != "" {
		pem, err := os.ReadFile(r.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read certificates: %w", err)
		}
		pool, err := x509.SystemCertPool()
		if err != nil {
			pool = x509.NewCertPool()
		}
		if !pool.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("read certificates: %s contains no PEM certificate", r.CAFile)
		}
		base.TLSClientConfig.RootCAs = pool
	}
	t.next = base
	return &http.Client{Transport: t}, nil
}
