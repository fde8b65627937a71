package sizeof

import "testing"

func TestOf(t *testing.T) {
	v := &struct {
		list   []string
		config map[string]any
		unset  *int
	}{list: []string{"ab", "c"}, config: map[string]any{"k": "text"}}

	const fields, list, config = 40, 2*16 + 3, 8*32 + 1 + 16 + 4
	if got := Value(v); got != fields+list+config {
		t.Errorf("got %d, want %d", got, fields+list+config)
	}
}
