package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/kubernetes"
)

// pullSecrets returns the variables of the pull secrets that the apply will write.
func (all secretChanges) pullSecrets() (pending []api.Variable) {
	for _, s := range all {
		if s.needsWrite() && len(kubernetes.Logins(s.path, s.after)) > 0 {
			name := api.VariableMetadata{Namespace: s.namespace, Path: s.path}
			pending = append(pending, api.Variable{VariableMetadata: name, Items: s.after})
		}
	}
	return pending
}

// pendingLogins returns the credentials in those pull secrets.
func (all secretChanges) pendingLogins() (pending []api.PendingLogin) {
	for _, v := range all.pullSecrets() {
		for _, l := range kubernetes.Logins(v.Path, v.Items) {
			login := api.RegistryCredentials{Username: l.Username, Password: l.Password}
			pending = append(pending,
				api.PendingLogin{Namespace: v.Namespace, Host: l.Server, RegistryCredentials: login})
		}
	}
	return pending
}

// logIn stores new and changed pull secrets as the logins of their namespaces. A failure is only a warning, because the
// workloads that name a pull secret have it in their auth blocks.
func (all secretChanges) logIn(ctx context.Context, a *cli.App, c *api.Client) {
	for _, l := range all.pendingLogins() {
		if err := logIn(ctx, a, c, l.Namespace, l.Host, l.RegistryCredentials); err != nil {
			a.Warnf("only workloads that name the pull secret use it for %s: %v", l.Host, err)
		}
	}
}

// logIn stores a login, unless the namespace has that of another user.
func logIn(ctx context.Context, a *cli.App, c *api.Client, namespace, host string, l api.RegistryCredentials) error {
	stored, _, err := c.RegistryLogins(ctx, api.QueryOptions{Namespace: namespace})
	otherUser := func(s api.RegistryLoginView) bool { return s.Host == host && s.Username != l.Username }
	if err != nil || slices.ContainsFunc(stored, otherUser) {
		return err
	}

	if _, err := c.RegistryLogin(ctx, host, l, api.WriteOptions{Namespace: namespace}); err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Out, "Namespace %s is logged in to %s.\n", namespace, host)
	return err
}
