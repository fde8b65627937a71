package imagenode

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/state"
)

// emptyStore has no imported image.
type emptyStore struct {
	twoCopies
	importedStore
}

type importedStore = imageimport.Store

func (emptyStore) ImportedBlobs(context.Context) (map[string]imageimport.Blobs, error) {
	return nil, nil
}

// shareElsewhere returns a manager without images. Another node has three builds of shop, each with a layer of 10 MiB
// on a common one of 50 MiB.
func shareElsewhere(t *testing.T) (m *Manager, digests []string) {
	blobs := map[string]string{}
	store := func(format string, args ...any) string {
		text := fmt.Sprintf(format, args...)
		digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text)))
		blobs[digest] = text
		return digest
	}

	var list []api.ImageListItem
	for i := range 3 {
		manifest := store(`{"layers":[{"digest":"base","size":%d},{"digest":"%d","size":%d}]}`, 50<<20, i, 10<<20)
		digest := store(`{"manifests":[{"digest":%q},{"digest":"other platform"}]}`, manifest)
		list = append(list, api.ImageListItem{Digest: digest, Size: 60 << 20, Source: "imported by namespace shop",
			Private: true, Namespaces: []string{"shop"}})
		digests = append(digests, digest)
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch id := path.Base(r.URL.Path); {
		case id == "images":
			_ = json.NewEncoder(w).Encode(list)
		case strings.Contains(r.URL.Path, "/blob/"):
			_, _ = io.WriteString(w, blobs[id])
		default:
			_ = json.NewEncoder(w).Encode(api.ImageView{
				Image:       &state.Image{Digest: id, Missing: []string{"other platform"}},
				HolderNodes: []api.ImageHolder{{PeerAddr: r.Host, Status: state.NodeStatusReady}},
			})
		}
	}))
	t.Cleanup(server.Close)

	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	p, err := peers.New(dial, dial, "n1", func() []string { return []string{server.Listener.Addr().String()} })
	if err != nil {
		t.Fatal(err)
	}
	return New(emptyStore{}, Config{Peers: p, Logger: hclog.NewNullLogger()}), digests
}

func TestCommonLayersOnOtherNodesCountOnce(t *testing.T) {
	m, _ := shareElsewhere(t)
	for size, want := range map[int64]error{20 << 20: nil, 21 << 20: api.ErrTooLarge} {
		q := &imageimport.Question{Layers: []imageimport.Layer{{Digest: "base", Size: 50 << 20}, {Size: size}}}
		_, err := m.StoredLayers(t.Context(), q, &imageimport.Share{Owner: "shop", Limit: 100 << 20})
		if !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v, want %v", size, err, want)
		}
	}
}

func TestOnlyAsManyBuildsAsNecessaryMakeRoom(t *testing.T) {
	m, digests := shareElsewhere(t)
	for mib, want := range map[int64][]string{15: nil, 25: digests[:1], 35: digests[:2], 45: nil} {
		answer, err := m.StoredLayers(t.Context(), &imageimport.Question{
			Layers:     []imageimport.Layer{{Digest: "base", Size: 50 << 20}, {Digest: "new", Size: mib << 20}},
			Expendable: []string{"of another share", digests[0], digests[1]},
		}, &imageimport.Share{Owner: "shop", Limit: 100 << 20})
		if errors.Is(err, api.ErrTooLarge) != (mib == 45) || !slices.Equal(answer.Remove, want) {
			t.Errorf("%d MiB: got %v and %v, want %v", mib, answer.Remove, err, want)
		}
	}
}

func TestUploadCannotBuildOnOtherNamespace(t *testing.T) {
	m, digests := shareElsewhere(t)
	for owner, want := range map[string]bool{"shop": true, "guests": false} {
		if bases, err := m.importBases(t.Context(), owner); err != nil || bases[digests[0]] != want {
			t.Errorf("%s: got %v and %v, want %t", owner, bases, err, want)
		}
	}
}
