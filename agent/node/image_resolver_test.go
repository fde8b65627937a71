package node

import (
	"context"
	"testing"

	"github.com/drover-io/drover/api"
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
		r := ImageResolver{Drivers: map[string]runtime.Driver{"docker": driver}}

		got := r.queryRegistry(t.Context(), api.ImageQuestion{Image: "a", Auth: map[string]any{"password": password}})
		if got.Digest != "sha256:1" || driver.loggedIn != want {
			t.Errorf("%s: got %+v, logged in: %t", password, got, driver.loggedIn)
		}
	}
}
