package testbed

import (
	"slices"
	"strings"
	"testing"
)

func TestSelectByName(t *testing.T) {
	all := []string{"cut", "kill", "wipe"}
	identity := func(s string) string { return s }
	if got, err := SelectByName("drill", all, identity, nil); err != nil || !slices.Equal(got, all) {
		t.Errorf("no names: %v, %v", got, err)
	}
	if got, err := SelectByName("drill", all, identity, []string{"wipe", "cut"}); err != nil ||
		!slices.Equal(got, []string{"wipe", "cut"}) {
		t.Errorf("two names: %v, %v", got, err)
	}
	if _, err := SelectByName("drill", all, identity, []string{"kil"}); err == nil || !strings.Contains(err.Error(),
		`unknown drill "kil"; choose from cut, kill, wipe`) {
		t.Errorf("unknown name: %v", err)
	}
}
