package imagenode

import (
	"context"
	"syscall"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

type loginRecorder struct {
	runtime.Driver
	loggedIn bool
}

func (d *loginRecorder) ResolveImage(_ context.Context, config map[string]any) (string, error) {
	d.loggedIn = config["auth"] != nil
	return "sha256:1", nil
}

func TestSecretReferenceIsNotSentAsPassword(t *testing.T) {
	for password, want := range map[string]bool{"literal": true, "${secret.registry.password}": false} {
		driver := new(loginRecorder)
		r := Resolver{Drivers: map[string]runtime.Driver{"docker": driver}}

		got := r.queryRegistry(t.Context(), api.ImageQuestion{Image: "a", Auth: map[string]any{"password": password}})
		if got.Digest != "sha256:1" || driver.loggedIn != want {
			t.Errorf("%s: got %+v, logged in: %t", password, got, driver.loggedIn)
		}
	}
}

// failingRegistry returns each error once.
type failingRegistry struct {
	runtime.Driver
	errs []error
}

func (d *failingRegistry) ResolveImage(context.Context, map[string]any) (_ string, err error) {
	err, d.errs = d.errs[0], d.errs[1:]
	return "", err
}

func TestRestartingRegistryIsAskedAgain(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for want, err := range map[string]error{
			api.CodeNotFound: taskconfig.ErrUnknownImage, api.CodeForbidden: taskconfig.ErrRefused,
		} {
			driver := &failingRegistry{errs: []error{syscall.ECONNREFUSED, err}}
			r := Resolver{Drivers: map[string]runtime.Driver{"docker": driver}}
			if got := r.queryRegistry(t.Context(), api.ImageQuestion{Image: "a"}); got.Code != want {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
	})
}
