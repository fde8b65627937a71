package csi

import (
	"context"
	"testing"
)

func TestAbnormalVolume(t *testing.T) {
	for _, c := range []struct{ capability, response, want string }{
		{CapStats, "\x12\x07\x08\x01\x12\x03bad", "bad"}, // VolumeCondition
		{CapStats, "\x12\x04\x12\x02ok", ""},
		{CapStats, "\x12\x01\x08", ""},
		{CapHealth, "\x0a\x09\x12\x07\x08\x01\x12\x03Bad", "Bad"},
		{CapHealth, "", ""},
	} {
		respond := func(context.Context, string, []byte) ([]byte, error) { return []byte(c.response), nil }
		got, err := Node{respond, Capabilities{c.capability}}.Stats(t.Context(), Mount{})
		if err != nil || got.Abnormal != c.want {
			t.Errorf("%q: got %q, %v; want %q", c.response, got.Abnormal, err, c.want)
		}
	}
}
