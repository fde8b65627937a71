package runtime

import (
	"cmp"
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// passwordEcho returns the password as the name of the image, and serves only ghcr.io/public without one.
type passwordEcho struct{ ImagePuller }

func (passwordEcho) EnsureImage(_ context.Context, spec TaskSpec) (string, error) {
	switch auth := taskconfig.AuthOf(spec.Config); {
	case auth.Password == "locked":
		return "", taskconfig.ErrRateLimited
	case auth.Password == "expired":
	case !auth.Empty(), spec.Config["image"] == "ghcr.io/public":
		return auth.Password, nil
	}
	return "", ErrNotRetryable
}

func TestPullUsesCurrentLogin(t *testing.T) {
	a := &alloc{r: &Runner{}, rec: &record{}, log: hclog.NewNullLogger()}
	noServer := errors.New("no server")
	for i, step := range []struct {
		image, own, login, want string
		readErr, wantErr        error
	}{
		{readErr: noServer, wantErr: ErrUnavailable},
		{login: "first", want: "first"},
		{login: "second", want: "second"},
		{readErr: noServer, want: "second"},
		{own: "own", login: "second", want: "own"},
		{login: "expired", wantErr: ErrNotRetryable},
		{login: "expired", image: "ghcr.io/public"},
		{login: "locked", wantErr: taskconfig.ErrRateLimited},
		{login: "locked", image: "ghcr.io/public"},
		{wantErr: ErrNotRetryable},
	} {
		a.r.cfg.RegistryLogin = func(context.Context, *state.Alloc, string) (string, string, error) {
			return "", step.login, step.readErr
		}
		config := map[string]any{
			"image": cmp.Or(step.image, "ghcr.io/app"), "auth": []any{map[string]any{"password": step.own}},
		}

		got, err := a.ensureImage(t.Context(), passwordEcho{}, TaskSpec{Config: config})
		if got != step.want || !errors.Is(err, step.wantErr) {
			t.Errorf("step %d: got %q, %v; want %q, %v", i, got, err, step.want, step.wantErr)
		}
		if taskconfig.AuthOf(config).Password != step.own {
			t.Errorf("step %d: the login is in the task's config", i)
		}
	}
}
