package imageimport

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestScanReadsOnlyUnlistedLayers(t *testing.T) {
	content, listed := strings.Repeat("x", minLayerBytes), "sha256:"+strings.Repeat("a", 64)
	var file bytes.Buffer
	w := tar.NewWriter(&file)
	for _, f := range [][2]string{
		{"1/layer.tar", content},
		{"2.tar.gz", content},
		{"c.json", fmt.Sprintf(`{"rootfs": {"diff_ids": [%q, "sha256:%064d"]}}`, listed, 0)},
		{"manifest.json", `[{"Config": "c.json", "Layers": ["1/layer.tar", "2.tar.gz"]}]`},
	} {
		if err := w.WriteHeader(&tar.Header{Name: f[0], Size: int64(len(f[1]))}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(f[1])); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	a, err := Scan(t.Context(), bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}

	got := []string{a.layers[0].Digest, a.layers[1].Digest}
	if want := []string{listed, fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(content)))}; !slices.Equal(got, want) {
		t.Errorf("the digests are %q, want %q", got, want)
	}
}
