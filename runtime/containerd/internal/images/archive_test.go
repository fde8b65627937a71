package images

import (
	"archive/tar"
	"bytes"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/drover-io/drover/runtime"
)

func TestArchiveMetadataIsLimited(t *testing.T) {
	for want, write := range map[string]func(*tar.Writer){
		"bytes in total": func(w *tar.Writer) {
			for i := range 5 {
				_ = w.WriteHeader(&tar.Header{Typeflag: tar.TypeLink, Name: strconv.Itoa(i),
					Linkname: strings.Repeat("a", 1_000_000)})
			}
		},
		"list elements": func(w *tar.Writer) {
			text := "[" + strings.Repeat("{},", maxJSONElements) + "{}]"
			_ = w.WriteHeader(&tar.Header{Name: "manifest.json", Size: int64(len(text))})
			_, _ = w.Write([]byte(text))
		},
	} {
		var data bytes.Buffer
		write(tar.NewWriter(&data))
		_, err := ReadArchive(t.Context(), nil, &data)
		if !errors.Is(err, runtime.ErrBadImage) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
