package containerd

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	remoteserrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"
	"github.com/containerd/log"
	"github.com/distribution/reference"
	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// withoutDaemon returns a driver that can only query registries.
func (c PullConfig) withoutDaemon() *Driver {
	return &Driver{cfg: Config{Pulls: c}, log: hclog.NewNullLogger(), discardLog: discardLogger()}
}

// ResolveImage is like Driver.ResolveImage, and also works on a machine that runs no containers.
func (c PullConfig) ResolveImage(ctx context.Context, config map[string]any) (string, error) {
	return c.withoutDaemon().ResolveImage(ctx, config)
}

// ResolveTag is like ResolveImage. If the digest comes from a mirror, registryError says why the registry gave none.
func (c PullConfig) ResolveTag(ctx context.Context, config map[string]any) (digest, registryError string, err error) {
	return c.withoutDaemon().queryTag(ctx, config)
}

// ResolveImage queries the registry for the current digest of a task's image.
func (d *Driver) ResolveImage(ctx context.Context, config map[string]any) (string, error) {
	digest, _, err := d.queryTag(ctx, config)
	return digest, err
}

func (d *Driver) queryTag(ctx context.Context, config map[string]any) (digest, registryError string, err error) {
	o, err := taskconfig.Decode(config)
	if err != nil {
		return "", "", err
	}
	named, err := reference.ParseDockerRef(o.Image)
	if err != nil {
		return "", "", fmt.Errorf("invalid image name %q: %w: %w", o.Image, runtime.ErrNotRetryable, err)
	}

	p := newPullState(named.String(), reference.Domain(named), o, d.cfg.Pulls.stallTimeout())
	ctx = log.WithLogger(ctx, d.discardLog) // keep the library's messages out of the agent's log
	got := resolve(ctx, d.resolver(ctx, p), p.ref)
	if got.err != nil {
		return "", "", queryError(p.explain(got.err), o.Auth)
	}
	if digest = got.desc.Digest.String(); !state.ValidDigest(digest) {
		return "", "", fmt.Errorf("the registry returned the digest %.100q; only sha256 is supported", digest)
	}

	if got.originErr != nil {
		registryError = queryError(p.explain(got.originErr), o.Auth).Error()
	}
	return digest, registryError, nil
}

// TryLogin authenticates to a registry as docker login does.
func (c PullConfig) TryLogin(ctx context.Context, host, username, password string) error {
	d := c.withoutDaemon()
	ctx = log.WithLogger(ctx, d.discardLog)
	o := taskconfig.Options{Auth: taskconfig.Credentials{Username: username, Password: password}}
	p := newPullState(host, host, o, c.stallTimeout())
	h, err := d.registryHost(ctx, p, host, false)
	if err != nil {
		return err
	}

	resp, err := getAPIRoot(ctx, h)
	challenged := err == nil && resp.StatusCode == http.StatusUnauthorized
	if challenged {
		if err = h.Authorizer.AddResponses(ctx, []*http.Response{resp}); err == nil {
			resp, err = getAPIRoot(ctx, h)
		}
	}

	switch {
	case err != nil:
		return queryError(p.explain(err), o.Auth)
	case resp.StatusCode == http.StatusOK, challenged && resp.StatusCode == http.StatusNotFound:
		return nil // some registries serve only repositories
	}
	return queryError(p.explain(remoteserrors.NewUnexpectedStatusErr(resp)), o.Auth)
}

// getAPIRoot requests /v2/, and returns the response without its body.
func getAPIRoot(ctx context.Context, h docker.RegistryHost) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, h.Scheme+"://"+h.Host+h.Path+"/", nil)
	if err != nil {
		return nil, err
	}
	if err := h.Authorizer.Authorize(ctx, req); err != nil {
		return nil, err
	}

	resp, err := h.Client.Do(req)
	if err != nil {
		return nil, err
	}
	_ = resp.Body.Close() // read-only
	resp.Body = http.NoBody
	return resp, nil
}

// queryError distinguishes a registry's definite answers from other failures.
func queryError(err error, auth taskconfig.Credentials) error {
	var status remoteserrors.ErrUnexpectedStatus
	errors.As(err, &status)
	refused := status.StatusCode == http.StatusUnauthorized || status.StatusCode == http.StatusForbidden ||
		errors.Is(err, docker.ErrInvalidAuthorization)
	r, _ := errors.AsType[*refusal](err)

	switch cause := permanentCause(err, auth); {
	case refused && auth.Empty():
		return fmt.Errorf("%w: the image does not exist, or requires credentials%s", taskconfig.ErrRefused, r.quote())
	case refused:
		return fmt.Errorf("%w: it rejected the credentials, or the image does not exist%s", taskconfig.ErrRefused,
			r.quote())
	case errdefs.IsNotFound(err):
		return fmt.Errorf("%w%s", taskconfig.ErrUnknownImage, r.quote())
	case cause != "":
		return errors.New(cause)
	}
	return err
}
