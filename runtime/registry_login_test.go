package runtime

import (
	"context"
	"errors"
	"testing"

	"github.com/drover-io/drover/internal/task/taskconfig"
	"github.com/drover-io/drover/state"
)

// passwordEcho returns the password as the name of the image, and fails without one.
type passwordEcho struct{ ImagePuller }

func (passwordEcho) EnsureImage(_ context.Context, spec TaskSpec) (string, error) {
	if auth := taskconfig.AuthOf(spec.Config); !auth.Empty() {
		return auth.Password, nil
	}
	return "", ErrNotRetryable
}

func TestPullUsesCurrentLogin(t *testing.T) {
	a := &alloc{r: &Runner{}, rec: &record{}}
	noServer := errors.New("no server")
	for i, step := range []struct {
		own, login, want string
		readErr, wantErr error
	}{
		{readErr: noServer, wantErr: ErrUnavailable},
		{login: "first", want: "first"},
		{login: "second", want: "second"},
		{readErr: noServer, want: "second"},
		{own: "own", login: "second", want: "own"},
		{wantErr: ErrNotRetryable},
	} {
		a.r.cfg.RegistryLogin = func(context.Context, *state.Alloc, string) (string, string, error) {
			return "", step.login, step.readErr
		}
		config := map[string]any{"image": "ghcr.io/app", "auth": []any{map[string]any{"password": step.own}}}

		got, err := a.ensureImage(t.Context(), passwordEcho{}, TaskSpec{Config: config})
		if got != step.want || !errors.Is(err, step.wantErr) {
			t.Errorf("step %d: got %q, %v; want %q, %v", i, got, err, step.want, step.wantErr)
		}
		if taskconfig.AuthOf(config).Password != step.own {
			t.Errorf("step %d: the login is in the task's config", i)
		}
	}
}
