package runtime

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// ensureImage makes a task's image available. Without an auth block it uses the namespace's login, which reaches only
// this call of the driver: neither the task nor the disk.
func (a *alloc) ensureImage(ctx context.Context, p ImagePuller, spec TaskSpec) (string, error) {
	image, _ := spec.Config["image"].(string)
	host := taskconfig.RegistryOf(image)
	if a.r.cfg.RegistryLogin == nil || host == "" || !taskconfig.AuthOf(spec.Config).Empty() {
		return p.EnsureImage(ctx, spec)
	}

	login, loginErr := a.registryLogin(ctx, host)
	name, err := a.pullWithLogin(ctx, p, spec, login) // a cached or public image starts without the servers
	if err != nil && loginErr != nil {
		return "", fmt.Errorf("%v; cannot read the namespace's current login: %v: %w", withoutErrorClass(err), loginErr,
			ErrUnavailable)
	}
	return name, err
}

// pullWithLogin tries once more without a login that fails. One that has expired, is locked out or is limited to
// other repositories must not block the images that are public, or that the node has credentials for.
func (a *alloc) pullWithLogin(
	ctx context.Context, p ImagePuller, spec TaskSpec, login taskconfig.Credentials,
) (string, error) {
	if login.Empty() {
		return p.EnsureImage(ctx, spec)
	}

	withLogin := spec
	withLogin.Config = maps.Clone(spec.Config)
	withLogin.Config["auth"] = []any{login.Block()}
	name, err := p.EnsureImage(ctx, withLogin)
	if !errors.Is(err, ErrNotRetryable) && !errors.Is(err, taskconfig.ErrRateLimited) {
		return name, err
	}

	name, errWithout := p.EnsureImage(ctx, spec)
	if errWithout != nil {
		return "", err
	}
	a.log.Warn("pulled an image without the namespace's login", "error", a.redact(err))
	return name, nil
}

// registryLogin returns the current login for a registry. With an error, it returns the one that it read last.
func (a *alloc) registryLogin(ctx context.Context, host string) (login taskconfig.Credentials, err error) {
	ctx, cancel := context.WithTimeout(ctx, fallbackAfter)
	defer cancel()

	login.Username, login.Password, err = a.r.cfg.RegistryLogin(ctx, a.record().Alloc, host)
	if err == nil {
		a.secrets.logins.Store(host, login)
	} else if last, ok := a.secrets.logins.Load(host); ok {
		login = last.(taskconfig.Credentials)
	}
	return login, err
}
