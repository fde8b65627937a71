package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// frameWithWindow returns a zstd frame that contains "aaa" and declares a window of 1<<log bytes.
func frameWithWindow(log byte) string {
	return zstdMagic + string([]byte{0, (log - 10) << 3, 3<<3 | 3, 0, 0, 'a'})
}

func TestWindowsShareOneBudget(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		budget := WithBudget(t.Context())
		read := func(owner, data string, want error) io.Closer {
			t.Helper()
			r, err := Detect(WithOwner(budget, owner), strings.NewReader(data))
			if err == nil {
				t.Cleanup(func() { _ = r.Close() })
				_, err = io.ReadAll(r)
			}
			if !errors.Is(err, want) {
				t.Fatalf("%s: got %v, want %v", owner, err, want)
			}
			return r
		}

		small, large := frameWithWindow(20), frameWithWindow(27)
		first := read("shop", small+large, nil)
		read("shop", small, ErrBusy)
		read("bank", small+large, ErrBusy)
		read("bank", small, nil)
		_ = first.Close()
		read("shop", large, nil)
	})
}

func TestLargeWindowsGetRoomToSlide(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r, err := Detect(t.Context(), strings.NewReader(strings.Repeat(frameWithWindow(26), 2)))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	text, err := io.ReadAll(r)
	runtime.ReadMemStats(&after)
	if mib := (after.TotalAlloc - before.TotalAlloc) >> 20; string(text) != "aaaaaa" || err != nil || mib/10 != 8 {
		t.Errorf("read %q with %d MiB, want one buffer of 80 MiB: %v", text, mib, err)
	}
}

func TestArchivesDoNotWaitWithALargeWindow(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		ctx, start := WithOwner(WithBudget(t.Context()), "shop"), time.Now()
		other, _ := Detect(ctx, strings.NewReader("plain"))
		defer other.Close()
		r, _ := Detect(ctx, strings.NewReader(frameWithWindow(24)+frameWithWindow(27)))
		defer r.Close()

		if _, err := io.ReadAll(r); !errors.Is(err, ErrBusy) || time.Since(start) > 0 {
			t.Errorf("got %v after %s", err, time.Since(start))
		}
	})
}

func TestHeadersAreLimited(t *testing.T) {
	var entry bytes.Buffer
	_ = tar.NewWriter(&entry).WriteHeader(&tar.Header{Name: "a", Uname: strings.Repeat("a", 1_000_000)})
	var parts []io.Reader
	for range 80 {
		parts = append(parts, bytes.NewReader(entry.Bytes()))
	}

	r := NewReader(io.MultiReader(parts...), Limits{})
	var err error
	for err == nil {
		_, err = r.Next()
	}
	if !errors.Is(err, ErrLimit) {
		t.Errorf("got %v", err)
	}
}
