package state

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state/feature"
)

const shopApp = "drover.local/shop/app:1"

func storeWithTeams(t *testing.T, level int) *testStore {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: level})
	for _, name := range []string{"shop", "guests", "a_b", "a-b"} {
		h.must(PutNamespace{Namespace: &Namespace{Name: name}})
	}
	return h
}

func (h *testStore) importFor(c, name string, namespaces ...string) {
	h.t.Helper()
	img := testImage(c, name)
	img.Private, img.Namespaces = len(namespaces) > 0, namespaces
	h.must(UpsertImage{Image: img})
}

// wantImage checks which image a namespace gets for a reference. c is "" for none.
func (h *testStore) wantImage(namespace, text, c string) {
	h.t.Helper()
	ref, err := ParseImage(text)
	got := ""
	if img := h.snap().FindImageFor(namespace, ref); img != nil {
		got = img.Digest[len(img.Digest)-1:]
	}
	if got != c || err != nil {
		h.t.Errorf("%s in %s: got image %q and %v, want %q", text, namespace, got, err, c)
	}
}

func TestImageOwners(t *testing.T) {
	snap := storeWithTeams(t, MaxLevel).snap()
	for _, c := range []struct {
		source      string
		names, want []string
	}{
		{"app.tar", []string{app1}, nil},
		{"app.tar", nil, nil},
		{"app.tar", []string{shopApp}, []string{"shop"}},
		{"app.tar", []string{app1, shopApp}, nil},
		{"app.tar", []string{"drover.local/later/app:1"}, []string{"later"}},
		{"app.tar", []string{"drover.local/a-b/app:1"}, []string{"a-b", "a_b"}},
		{"build of a_b/app", []string{"drover.local/a-b/app:1"}, []string{"a_b"}},
		{"build of shop/app", []string{app1}, []string{"shop"}},
		{"imported by namespace shop", nil, []string{"shop"}},
		{"build of guests/app, imported by namespace shop", []string{shopApp}, []string{"shop"}},
	} {
		if got := snap.ImageOwners(&Image{Source: c.source, Names: c.names}); !slices.Equal(got, c.want) {
			t.Errorf("%q with the names %q: got %q, want %q", c.source, c.names, got, c.want)
		}
	}
}

func TestNamespacesKeepTheirImagesOfOneName(t *testing.T) {
	h := storeWithTeams(t, MaxLevel)
	h.importFor("a", app1)
	h.importFor("b", app1, "shop")
	h.importFor("c", app1, "guests")
	h.importFor("d", app1, "guests")
	for namespace, want := range map[string]string{"default": "a", "shop": "b", "guests": "d"} {
		h.wantImage(namespace, "app:1", want)
	}
	h.wantImage("guests", "other:1@"+digestOf("b"), "")

	h.must(RemoveImage{Ref: ImageRef{Name: app1}, Namespace: "guests"})
	h.wantImage("guests", "app:1", "a")
	h.wantImage("shop", "app:1", "b")

	h.importFor("b", "docker.io/library/base:1")
	h.importFor("b", shopApp, "shop")
	h.wantImage("guests", digestOf("b"), "b") // it stays shared
}

func TestLaterNamespaceOfTheSameNameInheritsNoImage(t *testing.T) {
	h := storeWithTeams(t, MaxLevel)
	h.importFor("a", shopApp, "shop")
	h.must(DeleteNamespace{Name: "shop"})
	h.wantImage("shop", shopApp, "")
	h.wantImage("guests", shopApp, "")
}

func TestStoredVersionsKeepTheirImagesAtLevel8(t *testing.T) {
	h := storeWithTeams(t, feature.PrivateImages-1)
	private := testImage("a", shopApp)
	private.Private = true
	h.mustFail(UpsertImage{Image: private}, ErrLevel)

	h.importFor("a", shopApp)
	h.importFor("b", "drover.local/shop/other:1")
	h.importFor("c", app1)
	var newest *Job
	for namespace, image := range map[string]string{
		"guests": "docker://x:1@" + digestOf("a"), "a_b": "drover.local/shop/app:${meta.tag}",
	} {
		j := withImage(testJob("web", 0), image)
		j.Namespace = namespace
		newest = h.job(j)
	}

	h.must(RaiseLevel{Term: testTerm, Level: feature.PrivateImages})
	for c, want := range map[string][]string{"a": {"a_b", "guests", "shop"}, "b": {"shop"}, "c": nil} {
		if got := h.snap().Image(digestOf(c)); !slices.Equal(got.Namespaces, want) || got.Private != (want != nil) {
			t.Errorf("image %s: got %+v, want the namespaces %q", c, got, want)
		}
	}
	if got := h.snap().CatalogReaders(); got != newest.CreateIndex {
		t.Errorf("the catalog's readers end at index %d, want %d", got, newest.CreateIndex)
	}

	j := h.snap().Job("guests", "web")
	got := h.snap().ImageScope(j, group(j))
	if !got.ChecksImports || !slices.Equal(got.Imports, []string{digestOf("a")}) {
		t.Errorf("got the scope %+v", got)
	}
}
