package sources

import (
	"errors"
	"io"
	"testing"

	"github.com/drover-io/drover/internal/testing/linkswap"
)

func TestOpenFollowsNoLinkOutside(t *testing.T) {
	linkswap.Run(t, "", "images/app.tar", func(dir string) error {
		f, err := (&Local{Allowed: []string{dir}}).Open(dir + "/images/app.tar")
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = io.CopyN(io.Discard, f, 1)
		return err
	})
}

func TestOpenRefusesDevices(t *testing.T) {
	for _, l := range []*Local{nil, {Allowed: []string{"/dev"}}} {
		if _, err := l.Open("/dev/null"); !errors.Is(err, ErrSpecialFile) {
			t.Errorf("%+v: got %v", l, err)
		}
	}
}
