package jobchange

import "testing"

func TestBrief(t *testing.T) {
	for _, c := range []struct {
		kind, setting, old, updated string
		want                        Change
	}{
		{KindImage, "image", "app:1", "app:2", Change{Setting: "image", Old: "app:1", New: "app:2"}},
		{KindCount, "web: count", "1", "2", Change{Setting: "web: replicas", Old: "1", New: "2"}},
		{KindEnv, "env KEY", "a", "b", Change{Setting: "env KEY", Note: "changed"}},
		{KindEnvFile, "env file", present, "", Change{Setting: "env file", Note: "removed"}},
		{KindSecret, "web: secret", "", "KEY", Change{Setting: "web: secret", New: "KEY"}},
		{KindSecret, "secret block db", "", "shop/db", Change{Setting: "secret block db", Note: "added"}},
		{KindOther, "web: file a.env", "", `{{ nomadVar "a" }}`, Change{Setting: "web: file a.env", Note: "added"}},
		{KindOther, "args", "a\nb", "c", Change{Setting: "args", Note: "changed"}},
		{KindOther, "memory", "64", "96", Change{Setting: "memory", Old: "64 MiB", New: "96 MiB"}},
		{KindOther, "web: cpu", "", "100", Change{Setting: "web: cpu", New: "100 MHz"}},
	} {
		c.want.Kind = c.kind
		if got := Brief([]Change{{Kind: c.kind, Setting: c.setting, Old: c.old, New: c.updated}})[0]; got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}
