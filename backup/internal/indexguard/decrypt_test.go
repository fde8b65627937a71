package indexguard

import (
	"crypto/aes"
	"errors"
	"slices"
	"strings"
	"testing"

	//lint:ignore SA1019 restic authenticates its files with Poly1305-AES
	"golang.org/x/crypto/poly1305"

	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
)

// withEarlierIndex returns a store whose repository "r" has one file among its indexes.
func withEarlierIndex(t *testing.T, name string, sealed []byte) store.Store {
	s, _ := store.Open(store.Config{Location: t.TempDir()})
	ctx := t.Context()
	err := errors.Join(store.WriteMarker(ctx, s, store.Marker{}), store.Write(ctx, s, "r/index/"+name, sealed))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// retag gives an edited index a valid authentication tag.
func retag(sealed []byte) []byte {
	block, _ := aes.NewCipher([]byte(secret))
	oneTime, end := [32]byte([]byte(secret+secret)), len(sealed)-poly1305.TagSize
	block.Encrypt(oneTime[16:], sealed)
	poly1305.Sum((*[poly1305.TagSize]byte)(sealed[end:]), sealed[aes.BlockSize:end], &oneTime)
	return sealed
}

func TestUnreadableIndexesStopAnUpload(t *testing.T) {
	name, first, next := strings.Repeat("1", 64), seal(index(1, 10), 1), seal(index(2, 11), 1)
	edited := func(old, text string) []byte { return seal(strings.Replace(index(2, 11), old, text, 1), 1) }
	flipped := func(i int) []byte {
		sealed := slices.Clone(next)
		sealed[i] ^= 1
		return sealed
	}

	for what, c := range map[string]struct {
		earlierName    string
		earlier, added []byte
		want           error
	}{
		"intact":                  {name, first, retag(slices.Clone(next)), nil},
		"wrong tag":               {name, first, flipped(len(next) - 1), ErrRefused},
		"unknown encoding":        {name, first, retag(flipped(aes.BlockSize)), ErrRefused},
		"short ID":                {name, first, edited(`"00`, `"`), ErrRefused},
		"ID is not hexadecimal":   {name, first, edited(`0002"`, `02zz"`), ErrRefused},
		"ID is a number":          {name, first, seal(`{"packs":[{"id":`+name+`}]}`, 1), ErrRefused},
		"object for an array":     {name, first, seal(`{"packs":{}}`, 1), ErrRefused},
		"unknown field of a blob": {name, first, edited("offset", "other"), ErrRefused},
		"damaged earlier index":   {name, first[:40], next, restic.ErrDamaged},
		"incomplete earlier file": {name + ".123", first[:40], next, nil},
	} {
		g := New(withEarlierIndex(t, c.earlierName, c.earlier), "r", testKey)
		if err := store.Write(t.Context(), g, "r/index/"+strings.Repeat("2", 64), c.added); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", what, err, c.want)
		}
	}
}
