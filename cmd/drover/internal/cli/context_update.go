package cli

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/failover"
)

// lockTimeout limits the wait for another command that is modifying a context.
const lockTimeout = 2 * time.Second

// LockContexts keeps other commands from changing contexts until unlock is called. Readers need no lock, because
// files are replaced atomically. On a file system that does not support locks, it proceeds without one.
func (a *App) LockContexts() (unlock func(), err error) {
	file, err := openLock(filepath.Join(a.ConfigDir(), "contexts"))
	if errors.Is(err, fs.ErrNotExist) {
		return func() {}, nil
	}
	if err != nil {
		return nil, err
	}

	unlock = func() { _ = file.Close() } // nothing was written
	for start := time.Now(); time.Since(start) < lockTimeout; time.Sleep(5 * time.Millisecond) {
		if busy := tryLock(file); !busy {
			return unlock, nil
		}
	}
	unlock()
	return nil, errors.New("another drover command is modifying the contexts; try again")
}

// UpdateContext applies change to a saved context. It skips a file that is read-only or belongs to another user, as
// under sudo, because the owner could not read the replacement.
func (a *App) UpdateContext(name string, change func(*SavedContext)) error {
	path, err := a.ContextPath(name)
	if err != nil {
		return err
	}
	unlock, err := a.LockContexts()
	if err != nil {
		return err
	}
	defer unlock()
	old, err := a.ReadContext(name)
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
	if info.Mode()&0o200 == 0 || ownedByOther(info) {
		return &fs.PathError{Op: "write", Path: path, Err: fs.ErrPermission}
	}
	return a.WriteContext(c)
}

// contextUpdater returns a callback that saves the selected server, and the addresses and CA that it announced, in the
// active context.
func (a *App) contextUpdater(conn *Connection) func(addr string, info *api.AccessInfo) {
	known := a.Context
	return func(addr string, info *api.AccessInfo) {
		update := func(c *SavedContext) {
			if c.Address != known.Address || c.Authority != known.Authority {
				return // another command has modified the context
			}
			// If a flag or the environment supplied the CA, the context's CA has not verified this server, so keep it.
			c.UpdateServers(addr, info)
			if info != nil && !conn.CA.Explicit {
				c.UpdateCA(info.CACert)
			}
		}
		updated := known
		update(&updated)
		if reflect.DeepEqual(updated, known) {
			return
		}
		if certs, err := ParseCertificates([]byte(cmp.Or(updated.Authority, updated.ClusterCA))); err == nil &&
			!conn.CA.Explicit {
			conn.Verifier.Trust(certs, conn.CA.System)
		}
		if a.credentials == nil {
			_ = a.UpdateContext(known.Name, update) // best effort: a read-only context is still usable
		}
		known = updated
	}
}

// UpdateServers records the server that responded and, unless info is nil, the servers that it announced.
func (c *SavedContext) UpdateServers(addr string, info *api.AccessInfo) {
	c.LastServer = addr
	if info != nil {
		c.Servers = failover.Usable(addr, info.Addresses)
		c.ClusterID = info.ClusterID
	}
}

// UpdateCA replaces the cluster's CA certificates in the context. It keeps a CA that the user supplied for
// operator-provided certificates.
func (c *SavedContext) UpdateCA(text string) {
	if _, err := ParseCertificates([]byte(text)); err != nil {
		return
	}
	if c.Authority == "" {
		c.ClusterCA = text
		return
	}
	pinned, _ := ParseCertificates([]byte(c.Authority)) // empty if the PEM is invalid
	if slices.ContainsFunc(pinned, trust.IsAuthority) {
		c.Authority = EncodeCertificates(slices.DeleteFunc(pinned, trust.IsAuthority)) + text
	}
}

// Trusts reports whether the context contains any of the CAs, comparing their public keys.
func (c *SavedContext) Trusts(cas []*x509.Certificate) bool {
	trusted, _ := ParseCertificates([]byte(cmp.Or(c.Authority, c.ClusterCA))) // empty if the context has no CA
	return slices.ContainsFunc(trusted, func(x *x509.Certificate) bool {
		return slices.ContainsFunc(cas, func(y *x509.Certificate) bool {
			return bytes.Equal(x.RawSubjectPublicKeyInfo, y.RawSubjectPublicKeyInfo)
		})
	})
}
