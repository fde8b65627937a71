package containerd

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/opencontainers/go-digest"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// everyTenant holds the grant of an image that was pulled without a job's login.
const everyTenant = imageshare.EveryTenant

// imageGrants maps each tenant that the registry has served an image name to, to the digest that it received. It is nil
// for an image that this agent has not pulled. Grants cannot be stored in labels, because a pull replaces those.
type imageGrants map[string]string

// verifiedPrefix starts a second key for each grant that this version has verified. Version 0.5.0 could grant an image
// with another tenant's layers, so its grants only let tasks on this node start. It ignores the second keys.
const verifiedPrefix = "verified "

// isVerified reports whether the registry has proven that a tenant may use all of the image with the given digest.
func (g imageGrants) isVerified(tenant, digest string) bool {
	return g[verifiedPrefix+tenant] == digest || g[verifiedPrefix+everyTenant] == digest
}

// verifiedTenants returns the tenants that have a verified grant for a digest.
func (g imageGrants) verifiedTenants(digest string) (tenants []string) {
	for key, granted := range g {
		if tenant, ok := strings.CutPrefix(key, verifiedPrefix); ok && granted == digest {
			tenants = append(tenants, tenant)
		}
	}
	return tenants
}

// lacksVerifiedGrant reports whether a tenant's use of a pulled image rests on a grant that is not verified.
func (d *Driver) lacksVerifiedGrant(img client.Image, tenant string) bool {
	g := d.grants(img.Name())
	return g != nil && tenant != "" && !g.isVerified(tenant, img.Target().Digest.String())
}

func (d *Driver) grantsFile(ref string) string {
	return filepath.Join(d.cfg.dir(), "image-grants", fmt.Sprintf("%x.json", sha256.Sum256([]byte(ref))))
}

// grants reads the grants of an image. A damaged file grants nothing, so the registry decides again.
func (d *Driver) grants(ref string) imageGrants {
	data, err := os.ReadFile(d.grantsFile(ref))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	g := imageGrants{}
	if err == nil {
		err = json.Unmarshal(data, &g)
	}
	if err != nil {
		d.log.Warn("cannot read which namespaces may use an image", "image", ref, "error", err)
		return imageGrants{}
	}
	return g
}

// grant records that a tenant may use an image that this version has verified.
func (d *Driver) grant(ref, tenant, digest string) error {
	return d.addGrants(ref, imageGrants{tenant: digest, verifiedPrefix + tenant: digest})
}

func (d *Driver) addGrants(ref string, added imageGrants) error {
	defer d.grantLocks.Lock(ref)()
	old, g := d.grants(ref), imageGrants{}
	maps.Copy(g, old)
	maps.Copy(g, added)
	if maps.Equal(g, old) {
		return nil
	}

	data, err := json.Marshal(g)
	if err == nil {
		err = replaceFile(d.grantsFile(ref), data)
	}
	if err != nil {
		return fmt.Errorf("record access to image %s: %w", ref, err)
	}
	return nil
}

func replaceFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, data, atomicfile.Options{Sync: true})
}

func (d *Driver) forgetGrants(ref string) {
	defer d.grantLocks.Lock(ref)()
	if err := os.Remove(d.grantsFile(ref)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("cannot remove the grants of an image", "image", ref, "error", err)
	}
}

// cacheAccess is the condition under which a tenant may use a cached image.
type cacheAccess int

const (
	afterPull     cacheAccess = iota // only after the registry has served it to the tenant
	ifUnreachable                    // also while the registry cannot be reached
	always
)

// taskAccess returns the access of a task with the given options. img may be nil.
func (d *Driver) taskAccess(ctx context.Context, img client.Image, o taskconfig.Options) cacheAccess {
	if img == nil {
		return afterPull
	}
	access := d.access(ctx, img, runtime.ImageUser(o.ImageUser))
	if access == ifUnreachable && o.PullTimeout != 0 { // a short timeout makes any registry unreachable
		return afterPull
	}
	return access
}

// access returns the condition under which a tenant may use a cached image that has a registry reference as its name.
func (d *Driver) access(ctx context.Context, img client.Image, user runtime.ImageUser) cacheAccess {
	g := d.grants(img.Name())
	digest := img.Target().Digest.String()
	inherited := user.Inherited && img.Labels()[labelSubstitute] == ""
	switch {
	case user.ChecksImports && strings.HasPrefix(img.Name(), importedImagePrefix):
		return afterPull // only the cluster knows who may use it
	case user.Tenant == "" || inherited || g[user.Tenant] == digest || g[everyTenant] == digest:
		return always
	case strings.HasPrefix(img.Name(), fileImagePrefix) || strings.HasPrefix(img.Name(), unverifiedImagePrefix):
		return afterPull
	case g == nil && !wasPulled(ctx, img.ContentStore(), img.Target().Digest):
		return always // an operator imported it, into the cluster or directly into containerd
	case g == nil && user.Tenant == state.NamespaceDefault:
		return ifUnreachable
	}
	return afterPull
}

// wasPulled reports whether a blob may have come from a registry.
func wasPulled(ctx context.Context, cs content.Store, blob digest.Digest) bool {
	info, err := cs.Info(ctx, blob)
	for name := range info.Labels {
		if strings.HasPrefix(name, labels.LabelDistributionSource) {
			return true
		}
	}
	return err != nil
}
