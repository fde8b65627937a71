package runtime

import (
	"context"
	"fmt"
	"maps"

	"github.com/drover-io/drover/internal/task/taskconfig"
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
	if !login.Empty() {
		spec.Config = maps.Clone(spec.Config)
		spec.Config["auth"] = []any{login.Block()}
	}

	name, err := p.EnsureImage(ctx, spec) // a cached or public image starts without the servers
	if err != nil && loginErr != nil {
		return "", fmt.Errorf("%v; cannot read the namespace's current login: %v: %w", withoutErrorClass(err), loginErr,
			ErrUnavailable)
	}
	return name, err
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
