package containerd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/jobspecs/taskconfig"
)

const (
	// originGrace is how long a tag waits for its registry before the mirrors are asked.
	originGrace = 3 * time.Second
	// silentGrace replaces originGrace for a silent registry, which may have recovered.
	silentGrace = 500 * time.Millisecond
	// originTimeout limits that question to the registry, which continues in the background.
	originTimeout = time.Minute
)

// silentRegistries is the set of registries that have missed originGrace and not answered since. A site that can
// reach only its mirror thus loses little time. It is global because each query has its own Driver.
var silentRegistries sync.Map

// resolver returns a resolver that fetches from the registry's mirrors first, and then from the registry.
func (d *Driver) resolver(ctx context.Context, p *pullState) remotes.Resolver {
	all := docker.NewResolver(docker.ResolverOptions{Hosts: func(host string) ([]docker.RegistryHost, error) {
		first, last, err := d.mirrors(ctx, p, host)
		if err != nil {
			return nil, err
		}
		origin, err := d.registryHost(ctx, p, host, false)
		return append(append(first, origin), last...), err
	}})
	withOptions, ok := all.(remotes.ResolverWithOptions)
	if !ok || len(d.cfg.Pulls.registry(p.registry).Mirrors) == 0 {
		return all
	}

	origin := docker.NewResolver(docker.ResolverOptions{Hosts: func(host string) ([]docker.RegistryHost, error) {
		h, err := d.registryHost(context.WithoutCancel(ctx), p, host, false)
		return []docker.RegistryHost{h}, err
	}})
	mirrors := docker.NewResolver(docker.ResolverOptions{Hosts: func(host string) ([]docker.RegistryHost, error) {
		first, last, err := d.mirrors(ctx, p, host)
		return append(first, last...), err
	}})
	return mirroredResolver{withOptions, origin, mirrors, ownedName(p.registry, p.owner)}
}

// mirrors returns the mirrors to try before a registry, and those to try after it.
func (d *Driver) mirrors(ctx context.Context, p *pullState, host string) (first, last []docker.RegistryHost, _ error) {
	r := d.cfg.Pulls.registry(host)
	for _, m := range r.Mirrors {
		switch h, err := d.mirror(ctx, p, m, r.OverridePath); {
		case err != nil:
			return nil, nil, fmt.Errorf("mirror %q of registry %s: %w", m, host, err)
		case p.isUnreliable(h.Host):
			last = append(last, h)
		default:
			first = append(first, h)
		}
	}
	return first, last, nil
}

// mirroredResolver prefers the registry's digest for a tag, because a mirror's may be stale. It lets only the registry
// deny an image: containerd prefers a mirror's refusal to the error of a registry that is down.
type mirroredResolver struct {
	remotes.ResolverWithOptions
	origin, mirrors remotes.Resolver
	key             string // in silentRegistries
}

// Resolve returns the descriptor of an image's manifest or index.
func (r mirroredResolver) Resolve(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	if !strings.Contains(ref, "@") {
		got := r.resolveTag(ctx, ref)
		return got.name, got.desc, got.err
	}

	name, desc, err := r.ResolverWithOptions.Resolve(ctx, ref)
	if err != nil && permanentCause(err, taskconfig.Credentials{}) != "" {
		return r.origin.Resolve(ctx, ref)
	}
	return name, desc, err
}

type resolution struct {
	name string
	desc ocispec.Descriptor
	err  error

	originErr error // set if a mirror has answered instead of the registry
}

var errSilentRegistry = errors.New("it did not answer in time")

// resolve is like resolver.Resolve, and also tells whether a tag comes from a mirror.
func resolve(ctx context.Context, resolver remotes.Resolver, ref string) (got resolution) {
	if mirrored, ok := resolver.(mirroredResolver); ok && !strings.Contains(ref, "@") {
		return mirrored.resolveTag(ctx, ref)
	}
	got.name, got.desc, got.err = resolver.Resolve(ctx, ref)
	return got
}

func (r mirroredResolver) resolveTag(ctx context.Context, ref string) resolution {
	var own resolution
	answered := make(chan struct{})
	go func() { // ends within originTimeout
		defer close(answered)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), originTimeout)
		defer cancel()
		own.name, own.desc, own.err = r.origin.Resolve(ctx, ref)
		if own.err == nil {
			silentRegistries.Delete(r.key)
		}
	}()

	grace, originErr := originGrace, errSilentRegistry
	if _, silent := silentRegistries.Load(r.key); silent {
		grace = silentGrace
	}
	select {
	case <-answered:
		if own.err == nil {
			return own
		}
		originErr = own.err
	case <-time.After(grace):
		silentRegistries.Store(r.key, true)
	case <-ctx.Done():
	}

	if name, desc, err := r.mirrors.Resolve(ctx, ref); err == nil {
		return resolution{name: name, desc: desc, originErr: originErr}
	}
	select {
	case <-answered:
		return own
	case <-ctx.Done():
		return resolution{err: ctx.Err()}
	}
}
