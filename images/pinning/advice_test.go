package pinning

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state/cause"
)

func TestAdviceFollowsCause(t *testing.T) {
	for c, want := range map[cause.Code]string{
		cause.RateLimited: "registry login", cause.Blocked: "policy", cause.Untrusted: "ca_file", "": "image import",
	} {
		q := &query{queryKey: queryKey{image: image}, answer: api.ImageAnswer{Cause: c}}
		for _, got := range []string{q.warning(""), q.remedy("")} {
			if !strings.Contains(got, want) || (c != "" && strings.Contains(got, "import")) {
				t.Errorf("%s: got %q, want %q", c, got, want)
			}
		}
	}
}

func TestLockedOutLoginLeavesPublicImage(t *testing.T) {
	s := newSubmission(t)
	s.answer.Cause, s.public = cause.RateLimited, true
	_, err := s.pin(t)
	if got := fmt.Sprint(s.task.Config["image"]); err != nil || got != image+"@"+digest("2") {
		t.Errorf("got %s, %v", got, err)
	}
}
