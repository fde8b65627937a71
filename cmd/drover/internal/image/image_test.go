package image

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestMatchImageRef(t *testing.T) {
	const digest = "sha256:4f1c"
	v := &api.ImageView{Image: &state.Image{Digest: digest, Names: []string{"docker.io/library/shop:1"}}}
	for word, want := range map[string]string{
		"shop:1": "docker.io/library/shop:1 true", "sh": "docker.io/library/shop:1 false", "4f": digest + " true",
		"sha256:4f": digest + " true", "docker.io/library/shop": "docker.io/library/shop:1 false",
	} {
		full, exact := matchImageRef(v, word)
		if got := fmt.Sprint(full, " ", exact); got != want {
			t.Errorf("%s: %s, want %s", word, got, want)
		}
	}
}
