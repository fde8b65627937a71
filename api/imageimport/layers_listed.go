package imageimport

import (
	"archive/tar"
	"context"
	"encoding/json"
	"io"
	"path"
)

// listedDigests returns the digests of the layers in an archive of Docker's classic image store, by file name. Those
// layers are uncompressed, so the image's config lists their digests, and they need not be read.
func (a *Archive) listedDigests(ctx context.Context) map[string]string {
	if a.compressed { // a second pass would cost more than it saves
		return nil
	}

	files, room := map[string][]byte{}, int64(maxListBytes)
	_ = a.walk(ctx, func(_ int, h *tar.Header, content io.Reader) (err error) { // Scan meets the same error
		if path.Ext(h.Name) == ".json" && h.Size <= room {
			room -= h.Size
			files[path.Clean(h.Name)], err = io.ReadAll(content)
		}
		return err
	})

	var images []struct {
		Config string
		Layers []string
	}
	if json.Unmarshal(files["manifest.json"], &images) != nil {
		return nil
	}

	digests := map[string]string{}
	for _, img := range images {
		diffIDs := diffIDsIn(files[img.Config])
		delete(files, img.Config) // parse it only once
		for i, name := range img.Layers {
			if len(diffIDs) == len(img.Layers) && path.Base(name) == "layer.tar" {
				digests[name] = diffIDs[i]
			}
		}
	}
	return digests
}

// diffIDsIn returns the digests of the uncompressed layers that an image's config lists, or nil.
func diffIDsIn(text []byte) []string {
	var config struct {
		RootFS struct {
			DiffIDs []string `json:"diff_ids"`
		}
	}
	if json.Unmarshal(text, &config) != nil {
		return nil
	}
	return config.RootFS.DiffIDs
}
