package indexguard

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	//lint:ignore SA1019 restic authenticates its files with Poly1305-AES
	"golang.org/x/crypto/poly1305"

	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
)

const secret = "0123456789abcdef"

func testKey() (key restic.MasterKey, _ error) {
	key.Encrypt, key.MAC.K, key.MAC.R = []byte(secret), []byte(secret), []byte(secret)
	return key, nil
}

func seal(text string, nonce byte) []byte {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	body, iv := z.EncodeAll([]byte(text), []byte{compressed}), []byte{15: nonce}
	block, _ := aes.NewCipher([]byte(secret))
	cipher.NewCTR(block, iv).XORKeyStream(body, body)

	var tag [16]byte
	oneTime := [32]byte([]byte(secret + secret))
	block.Encrypt(oneTime[16:], iv)
	poly1305.Sum(&tag, body, &oneTime)
	return slices.Concat(iv, body, tag[:])
}

func index(pack, blob int) string {
	return fmt.Sprintf(`{"packs":[{"id":"%064x","blobs":[{"id":"%064x","type":"data","offset":0,"length":50}]}]}`,
		pack, blob)
}

func TestOnlyNewEntriesAreAccepted(t *testing.T) {
	s, _ := store.Open(store.Config{Location: t.TempDir()})
	add := func(sealed []byte) error {
		return store.Write(t.Context(), New(s, "r", testKey), fmt.Sprintf("r/index/%x", sha256.Sum256(sealed)), sealed)
	}
	first, next := seal(index(1, 10), 1), index(2, 11)
	if err := errors.Join(store.WriteMarker(t.Context(), s, store.Marker{}), add(first)); err != nil {
		t.Fatal(err)
	}

	edited := func(old, text string) []byte { return seal(strings.Replace(next, old, text, 1), 1) }
	for name, sealed := range map[string][]byte{
		"short":          []byte("junk"),
		"not encrypted":  []byte(next),
		"zero nonce":     seal(next, 0),
		"existing blob":  seal(index(2, 10), 1),
		"existing pack":  seal(index(1, 11), 1),
		"null pack":      seal(index(0, 11), 1),
		"trailing data":  seal(next+"{}", 1),
		"truncated":      edited("]}]}", "]}]"),
		"upper case":     edited(`0b"`, `0A"`),
		"escape":         edited(`"0`, `"\u0030`),
		"huge offset":    edited(":0", ":4294967296"),
		"no type":        edited(`"type":"data",`, ""),
		"repeated field": edited("{", `{"packs":[],`),
		"unknown field":  edited("{", `{"Packs":[],`),
		"supersedes":     edited("{", fmt.Sprintf(`{"supersedes":["%x"],`, sha256.Sum256(first))),
	} {
		if err := add(sealed); !errors.Is(err, ErrRefused) {
			t.Errorf("%s: got %v", name, err)
		}
	}

	sameAsTree := strings.Replace(index(3, 10), "data", "tree", 1)
	err := errors.Join(add(seal(next+"\n", 1)), add(seal(sameAsTree, 1)))
	if stored, _ := s.List(t.Context(), "r/index"); len(stored) != 3 {
		t.Errorf("stored %d indexes, want 3: %v", len(stored), err)
	}
}

// FuzzParse checks that restic's way of decoding finds no entry that parse has missed.
func FuzzParse(f *testing.F) {
	f.Add(index(1, 2))
	f.Fuzz(func(t *testing.T, text string) {
		seen := map[id]bool{}
		if parse(strings.NewReader(text), func(e entry, _ int64) { seen[e.id] = true }) != nil {
			return
		}

		var decoded struct {
			Packs []struct {
				ID    id
				Blobs []struct{ ID id }
			}
		}
		if err := json.Unmarshal([]byte(text), &decoded); err != nil {
			t.Fatal(err)
		}
		for _, pack := range decoded.Packs {
			for _, blob := range pack.Blobs {
				if !seen[pack.ID] || !seen[blob.ID] {
					t.Errorf("missed blob %x in pack %x", blob.ID, pack.ID)
				}
			}
		}
	})
}
