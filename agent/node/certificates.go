package node

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/network/proxy"
)

const (
	// certsEvery is how often certificates are looked at: programs that renew them do not tell.
	certsEvery = 5 * time.Second
	maxCert    = 1 << 20
)

// certificates are what this node answers requests from outside with. The process that does must not read files.
type certificates struct {
	log   hclog.Logger
	files func() []config.Certificate // as configured now

	mu    sync.Mutex
	known map[config.Certificate]certificate
	order []config.Certificate
	wrong string
}

// certificate is one as last read. One that cannot be read any more stays.
type certificate struct {
	pair   proxy.Pair
	stamps [2]time.Time // of the files
	err    error
}

// look reads what has changed, and reports whether something has.
func (c *certificates) look() (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.files()
	known := map[config.Certificate]certificate{}
	var errs []error
	for _, files := range now {
		was := c.known[files]
		is := was.again(files)
		known[files] = is
		if is.err != nil {
			errs = append(errs, fmt.Errorf("certificate %q: %w", files.Name, is.err))
		}
		changed = changed || !reflect.DeepEqual(was.pair, is.pair)
	}
	changed = changed || !reflect.DeepEqual(c.order, now)
	c.known, c.order = known, now
	was := c.wrong
	c.wrong = ""
	if len(errs) > 0 {
		c.wrong = errors.Join(errs...).Error()
	}
	if c.wrong != was && c.wrong != "" {
		c.log.Error("cannot answer requests from outside with every certificate", "error", c.wrong)
	}
	return changed
}

// again reads the files if they have changed.
func (c certificate) again(files config.Certificate) certificate {
	var next certificate
	for i, path := range []string{files.CertFile, files.KeyFile} {
		fi, err := os.Stat(path)
		if err == nil && (!fi.Mode().IsRegular() || fi.Size() > maxCert) {
			err = fmt.Errorf("%s is no file of at most %d bytes", path, maxCert)
		}
		if err != nil {
			c.err = err
			return c
		}
		next.stamps[i] = fi.ModTime()
	}
	if next.stamps == c.stamps && c.err == nil {
		return c
	}
	if next.pair.Cert, c.err = os.ReadFile(files.CertFile); c.err == nil {
		next.pair.Key, c.err = os.ReadFile(files.KeyFile)
	}
	if c.err == nil {
		_, c.err = next.pair.Parse()
	}
	if c.err != nil {
		c.err = fmt.Errorf("%s with %s: %w", files.CertFile, files.KeyFile, c.err)
		return c
	}
	return next
}

// pairs are the certificates that can be used.
func (c *certificates) pairs() (all []proxy.Pair) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, files := range c.order {
		if one := c.known[files]; one.pair.Cert != nil {
			all = append(all, one.pair)
		}
	}
	return all
}

// problem says which cannot be used; "" when all can.
func (c *certificates) problem() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.wrong
}
