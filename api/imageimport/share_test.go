package imageimport

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestNamespaceOf(t *testing.T) {
	for name, want := range map[string]string{
		"drover.local/shop/app:1": "shop", "drover.local/shop/a/b": "shop", "drover.local/a_b/app": "a_b",
		"": "", "app:1": "", "drover.local/shop:1": "", "drover.local/shop/": "", "drover.local//shop/app": "",
		"drover.local/shop/../bank/app": "", "drover.local/Shop/app": "", "DROVER.local/shop/app": "",
		"drover.local:443/shop/app": "", "drover.local.example/shop/app": "", "docker.io/drover.local/shop/app": "",
		"drover.local/shop/app@sha256:" + strings.Repeat("0", 64): "",
	} {
		if got := NamespaceOf(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}

func TestSourceCannotNameAnotherOwner(t *testing.T) {
	for _, origin := range []string{"", "app.tar", Share{Owner: "bank"}.Source("app.tar")} {
		if got, owner := SplitSource(Share{Owner: "shop"}.Source(origin)); got != origin || owner != "shop" {
			t.Errorf("%q: got %q of %q", origin, got, owner)
		}
	}
}

func TestUsage(t *testing.T) {
	for name, tt := range map[string]struct {
		add  func(*Usage) error
		fits bool
	}{
		"common layer":   {func(u *Usage) error { return u.AddImage("new", Blobs{"base": 60, "c": 10}) }, true},
		"large layer":    {func(u *Usage) error { return u.AddImage("new", Blobs{"base": 60, "c": 11}) }, false},
		"same image":     {func(u *Usage) error { return u.AddImage("elsewhere", Blobs{"x": 20}) }, true},
		"claimed digest": {func(u *Usage) error { return u.AddBlob("base", 61) }, false},
		"no digests":     {func(u *Usage) error { return errors.Join(u.AddBlob("", 6), u.AddBlob("", 6)) }, false},
		"repeated layer": {func(u *Usage) error { return u.AddBlob("", 60) }, true},
		"repeated twice": {func(u *Usage) error { return errors.Join(u.AddBlob("", 60), u.AddBlob("", 60)) }, false},
		"negative size":  {func(u *Usage) error { return errors.Join(u.AddBlob("", -9), u.AddBlob("", 11)) }, false},
		"many images": {func(u *Usage) error {
			for i := range MaxImages {
				u.Count(fmt.Sprint(i), 0, nil)
			}
			return u.AddImage("new", nil)
		}, false},
	} {
		u := &Usage{Share: Share{Limit: 100}}
		u.Count("1", 65, Blobs{"base": 60, "a": 5})
		u.Count("2", 65, Blobs{"base": 60, "b": 5})
		u.Count("elsewhere", 20, nil)
		if err := tt.add(u); (err == nil) != tt.fits {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
