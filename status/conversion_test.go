package status

import (
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestConditionNamesAConversion(t *testing.T) {
	names := func(c *st.Cluster) bool {
		return strings.Contains(OfJob(c.Snapshot(), c.Job).Summary, `waits for volume "data" to be converted`)
	}
	copying := func(c *st.Cluster) { c.Volume.Conversion = &state.VolumeConversion{Phase: state.ConversionCopying} }

	st.Check(t, st.All(st.Stopping, st.Exited), names, st.Cases[bool]{
		true:  {"copying": copying},
		false: {"stopped for another reason": nil},
	})
}
