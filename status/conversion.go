package status

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// describeConversion names a volume for whose conversion the job's allocations are stopped, or returns "".
func (s *survey) describeConversion() string {
	if s.ready >= s.wanted {
		return ""
	}

	for _, use := range s.job.VolumeUses() {
		v := s.snap.Volume(s.snap.VolumeKey(s.job.Namespace, use.Name, use.Named))
		if v != nil && v.Conversion != nil && v.Conversion.Phase != state.ConversionMeasuring {
			return fmt.Sprintf("waits for volume %q to be converted", v.Name)
		}
	}
	return ""
}
