package netnode

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/state"
)

const (
	// certPollInterval is how often certificate files are checked for changes. Tools that renew them send no
	// notification.
	certPollInterval = 5 * time.Second
	maxCertSize      = 1 << 20
)

// fileCerts loads the ingress TLS certificates that the configuration names. The agent reads them because the edge
// process is not allowed to read files.
type fileCerts struct {
	log   hclog.Logger
	files func() []config.Certificate // returns the current configuration

	mu      sync.Mutex
	loaded  map[config.Certificate]fileCert
	order   []config.Certificate
	lastErr string
}

// fileCert is the last successfully loaded version of a certificate. It stays in use if its files become unreadable.
type fileCert struct {
	pair     proxy.Pair
	leaf     *x509.Certificate
	modTimes [2]time.Time // of the certificate file and the key file
	err      error
}

// reload reads the files that have changed and reports whether the set of certificates changed.
func (c *fileCerts) reload() (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	configured := c.files()
	loaded := map[config.Certificate]fileCert{}
	var errs []error
	for _, files := range configured {
		prev := c.loaded[files]
		cert := prev.reload(files)
		loaded[files] = cert
		if cert.err != nil {
			errs = append(errs, fmt.Errorf("certificate %q: %w", files.Name, cert.err))
		}
		changed = changed || !reflect.DeepEqual(prev.pair, cert.pair)
	}
	changed = changed || !reflect.DeepEqual(c.order, configured)
	c.loaded, c.order = loaded, configured
	prev := c.lastErr
	c.lastErr = ""
	if len(errs) > 0 {
		c.lastErr = errors.Join(errs...).Error()
	}
	if c.lastErr != prev && c.lastErr != "" {
		// The fingerprint reports lastErr as IngressFailing.
		c.log.Error("cannot load all ingress certificates", "error", c.lastErr)
	}
	return changed
}

// reload returns the certificate, read again if its files have changed.
func (c fileCert) reload(files config.Certificate) fileCert {
	var next fileCert
	for i, path := range []string{files.CertFile, files.KeyFile} {
		fi, err := os.Stat(path)
		if err == nil && (!fi.Mode().IsRegular() || fi.Size() > maxCertSize) {
			err = fmt.Errorf("%s is not a regular file of at most %d bytes", path, maxCertSize)
		}
		if err != nil {
			c.err = err
			return c
		}
		next.modTimes[i] = fi.ModTime()
	}
	if next.modTimes == c.modTimes && c.err == nil {
		return c
	}
	if next.pair.Cert, c.err = os.ReadFile(files.CertFile); c.err == nil {
		next.pair.Key, c.err = os.ReadFile(files.KeyFile)
	}
	if c.err == nil {
		var parsed tls.Certificate
		parsed, c.err = next.pair.Parse()
		next.leaf = parsed.Leaf
	}
	if c.err != nil {
		c.err = fmt.Errorf("%s with %s: %w", files.CertFile, files.KeyFile, c.err)
		return c
	}
	return next
}

// pairs returns the usable certificates in configuration order.
func (c *fileCerts) pairs() (all []proxy.Pair) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, files := range c.order {
		if cert := c.loaded[files]; cert.pair.Cert != nil {
			all = append(all, cert.pair)
		}
	}
	return all
}

// names returns the host names of the usable certificates.
func (c *fileCerts) names() state.CertificateSet {
	c.mu.Lock()
	defer c.mu.Unlock()

	names := state.CertificateSet{}
	for _, cert := range c.loaded {
		if cert.leaf != nil {
			names.Add(cert.leaf)
		}
	}
	return names
}

// problem describes the certificates that failed to load. It returns "" if there are none.
func (c *fileCerts) problem() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastErr
}
