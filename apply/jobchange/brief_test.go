package jobchange

import (
	"testing"

	"github.com/drover-io/drover/api/deploy"
)

func TestBrief(t *testing.T) {
	for _, c := range []struct {
		kind, setting, old, updated string
		want                        deploy.Change
	}{
		{deploy.KindImage, "image", "app:1", "app:2", deploy.Change{Setting: "image", Old: "app:1", New: "app:2"}},
		{deploy.KindCount, "web: count", "1", "2", deploy.Change{Setting: "web: replicas", Old: "1", New: "2"}},
		{deploy.KindEnv, "env KEY", "a", "b", deploy.Change{Setting: "env KEY", Note: "changed"}},
		{deploy.KindEnvFile, "env file", present, "", deploy.Change{Setting: "env file", Note: "removed"}},
		{deploy.KindSecret, "web: secret", "", "KEY", deploy.Change{Setting: "web: secret", New: "KEY"}},
		{deploy.KindSecret, "secret block db", "", "shop/db", deploy.Change{Setting: "secret block db", Note: "added"}},
		{deploy.KindOther, "web: file a.env", "", `{{ nomadVar "a" }}`,
			deploy.Change{Setting: "web: file a.env", Note: "added"}},
		{deploy.KindOther, "args", "a\nb", "c", deploy.Change{Setting: "args", Note: "changed"}},
		{deploy.KindOther, "memory", "64", "96", deploy.Change{Setting: "memory", Old: "64 MiB", New: "96 MiB"}},
		{deploy.KindOther, "web: cpu", "", "100", deploy.Change{Setting: "web: cpu", New: "100 MHz"}},
	} {
		c.want.Kind = c.kind
		got := Brief([]deploy.Change{{Kind: c.kind, Setting: c.setting, Old: c.old, New: c.updated}})[0]
		if got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}
