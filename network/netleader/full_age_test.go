package netleader

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

func TestUnchangedFullTableGetsTheCurrentIndex(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		table := New()
		for _, step := range []struct {
			after       time.Duration
			index, want uint64
		}{{0, 105, 105}, {time.Second, 120, 105}, {maxFullAge, 120, 120}} {
			time.Sleep(step.after)
			table.table.Index = step.index
			encode, _, _ := table.Poll(&api.NetworkRequest{})

			var u state.NetUpdate
			data, err := encode()
			err = errors.Join(err, json.NewDecoder(flate.NewReader(bytes.NewReader(data))).Decode(&u))
			if err != nil || u.Index != step.want {
				t.Errorf("after %s: index %d, %v; want %d", step.after, u.Index, err, step.want)
			}
		}
	})
}
