package runtime

import "testing"

func TestEndsKeepTheirOrderWhenTheClockIsSetBack(t *testing.T) {
	var r Runner
	if first, second := r.orderEnd(1000), r.orderEnd(5); first != 1000 || second <= first {
		t.Errorf("got %d, then %d", first, second)
	}
}
