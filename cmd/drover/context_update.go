package main

import (
	"bytes"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/clienttls"
	"github.com/drover-io/drover/internal/failover"
	"github.com/drover-io/drover/trust"
)

// lockWait bounds the wait for another command that is changing a context.
const lockWait = 2 * time.Second

// lockContexts keeps other commands from changing contexts until unlock is called. Readers need no lock, because files
// are replaced atomically. A file system without locks is used without them.
func (a *app) lockContexts() (unlock func(), err error) {
	dir, err := os.Open(filepath.Join(a.configDir(), "contexts"))
	if errors.Is(err, fs.ErrNotExist) {
		return func() {}, nil
	}
	if err != nil {
		return nil, err
	}
	unlock = func() { _ = dir.Close() } // only read
	for began := time.Now(); time.Since(began) < lockWait; time.Sleep(5 * time.Millisecond) {
		if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
			return unlock, nil
		}
	}
	unlock()
	return nil, errors.New("another drover command is changing the contexts; try again")
}

// updateContext changes what a context has learned. It leaves a file alone that is read-only, or another user's, as
// under sudo: its owner could not read the replacement.
func (a *app) updateContext(name string, change func(*savedContext)) error {
	path, err := a.contextPath(name)
	if err != nil {
		return err
	}
	unlock, err := a.lockContexts()
	if err != nil {
		return err
	}
	defer unlock()
	old, err := a.readContext(name)
	if err != nil {
		return err
	}
	c := old
	change(&c)
	if reflect.DeepEqual(c, old) {
		return nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); info.Mode()&0o200 == 0 || ok && int(stat.Uid) != os.Geteuid() {
		return &fs.PathError{Op: "write", Path: path, Err: fs.ErrPermission}
	}
	return a.writeContext(c)
}

// contextLearner returns the function that saves the selected server, and what it announced, in the context in use.
func (a *app) contextLearner(conn *connection) func(addr string, info *api.AccessInfo) {
	known := a.saved
	return func(addr string, info *api.AccessInfo) {
		learn := func(c *savedContext) {
			if c.Address != known.Address || c.Authority != known.Authority {
				return // another command has changed it
			}
			// With another CA from a flag or a variable, the context's own has not verified this server.
			c.learn(addr, info)
			if info != nil && !conn.ca.named {
				c.learnCA(info.CACert)
			}
		}
		now := known
		learn(&now)
		if reflect.DeepEqual(now, known) {
			return
		}
		if certs, err := clienttls.Parse([]byte(orElse(now.Authority, now.ClusterCA))); err == nil && !conn.ca.named {
			conn.verifier.Trust(certs, conn.ca.system)
		}
		_ = a.updateContext(known.Name, learn) // a context that cannot be written works with what it has
		known = now
	}
}

// learn notes the server that works and, unless info is nil, the servers that it announced.
func (c *savedContext) learn(addr string, info *api.AccessInfo) {
	c.LastServer = addr
	if info != nil {
		c.Servers = failover.Usable(addr, info.Addresses)
		c.ClusterID = info.ClusterID
	}
}

// learnCA replaces the cluster's CA certificates in a context. A CA that the user supplied for the operator's own
// certificates stays.
func (c *savedContext) learnCA(text string) {
	if _, err := clienttls.Parse([]byte(text)); err != nil {
		return
	}
	if c.Authority == "" {
		c.ClusterCA = text
		return
	}
	pinned, _ := clienttls.Parse([]byte(c.Authority)) // none if it is damaged
	if slices.ContainsFunc(pinned, trust.IsAuthority) {
		c.Authority = clienttls.Encode(slices.DeleteFunc(pinned, trust.IsAuthority)) + text
	}
}

// trusts reports whether a context has one of the CAs, by their keys.
func (c *savedContext) trusts(cas []*x509.Certificate) bool {
	own, _ := clienttls.Parse([]byte(orElse(c.Authority, c.ClusterCA))) // none if there is none
	return slices.ContainsFunc(own, func(x *x509.Certificate) bool {
		return slices.ContainsFunc(cas, func(y *x509.Certificate) bool {
			return bytes.Equal(x.RawSubjectPublicKeyInfo, y.RawSubjectPublicKeyInfo)
		})
	})
}
