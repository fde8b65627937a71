package compose

import (
	"strings"
	"testing"
)

func TestReadOnlyDirectoryFollowsItsFiles(t *testing.T) {
	volume := func(page, others string) string {
		r, _ := appliedTask(t, map[string]string{
			"site/icon": "\x00", "site/page": page, "compose.yml": shopWeb + "    volumes: [./site:/a:ro]\n" + others,
		})
		return r.Fills[0].Volume
	}

	first := volume("one", "")
	if !strings.HasPrefix(first, "shop.copy/site-") || volume("one", "") != first || volume("two", "") == first {
		t.Errorf("%s is not named after its content", first)
	}
	if got := volume("one", "  tool: {image: a, profiles: [a], volumes: [./site/cache:/a]}"); got != "shop_site" {
		t.Errorf("a directory that a service can write is in %s", got)
	}
}
