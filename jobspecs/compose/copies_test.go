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

func TestEarlierCopies(t *testing.T) {
	mounted := func(files map[string]string, source, options string, keep bool, copies ...string) (string, *Result) {
		files["compose.yml"] = shopWeb + "    volumes: [./" + source + ":/a" + options + "]"
		in := inputToApply(t, files)
		in.Copies, in.KeepCopies = copies, keep
		r, err := Convert(t.Context(), in)
		if err != nil {
			t.Fatal(err)
		}
		return string(r.Job), r
	}
	type files = map[string]string

	for source, name := range map[string]string{"site": "site/icon", "icon": "icon"} {
		first, r := mounted(files{name: "\x00"}, source, ":ro", false)
		earlier := r.Fills[0].Volume

		for _, checkout := range []files{{}, {"site/.gitkeep": ""}, {name: "\x00edited"}} {
			isEdit := checkout[name] != ""
			job, r := mounted(checkout, source, ":ro", isEdit, earlier)
			if job != first || len(r.Fills) > 0 || r.Mounts[0].State != CopyKept || r.Mounts[0].Empty == isEdit {
				t.Errorf("%q: got %+v, %+v and\n%s", checkout, r.Mounts, r.Fills, job)
			}
		}

	}
}
