package compose

import (
	"fmt"
	"regexp"
	"testing"
)

func TestScaleOfAProfilesService(t *testing.T) {
	file := Source{Name: "compose.yml", Text: []byte("services: {a: {image: a}, tool: {image: t, profiles: [tools]}}")}
	for _, c := range []struct{ profile, service, want string }{
		{"tools", "tool", `group "tool" {\s*count *= 0`},
		{"other", "tool", "add --profile tools"},
		{"tools", "typo", `no service "typo"`},
	} {
		r, err := Convert(t.Context(), Input{
			Files: []Source{file}, Dir: t.TempDir(), Profiles: []string{c.profile}, Scale: map[string]int{c.service: 0},
		})
		got := fmt.Sprint(err)
		if err == nil {
			got = string(r.Job)
		}
		if !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
