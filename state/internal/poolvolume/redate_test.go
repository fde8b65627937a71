package poolvolume

import "testing"

func TestReplicaDoesNotGetNewerWhenTheClockIsSet(t *testing.T) {
	for name, c := range map[string]struct{ asOf, step, wrongSince, want int64 }{
		"back by less than its age": {990, -100, 0, 890},
		"back by more":              {1090, -100, 0, 990},
		"forward":                   {890, 100, 0, 890},
		"dated before the error":    {900, -100, 1050, 900},
		"dated during the error":    {900, -100, 800, 800},
	} {
		old := &PoolVolume{Members: []PoolMember{{AsOf: c.asOf}}}
		if got := Redated(old, c.step, 1000, c.wrongSince).Members[0].AsOf; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
