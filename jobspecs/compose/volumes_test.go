package compose

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// mountingProject returns a project with one service for each mount.
func mountingProject(t *testing.T, mounts ...string) Input {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"site/a.txt": "a", "app.ini": "a", "empty.json": "", "app.db": "\x00", "wiki.js/a": "a",
	} {
		name = filepath.Join(dir, name)
		if os.MkdirAll(filepath.Dir(name), 0o755) != nil || os.WriteFile(name, []byte(text), 0o644) != nil {
			t.Fatal("cannot write", name)
		}
	}

	text := "name: p\nvolumes: {db: {}, ext: {external: true}}\nservices:\n"
	for i, m := range mounts {
		text += fmt.Sprintf("  s%d: {image: app, volumes: [%s]}\n", i, m)
	}
	return Input{Files: []Source{{Name: "c.yml", Text: []byte(text)}}, Dir: dir, JobDir: dir, Apply: true}
}

// describeMount summarizes the only mount of a group.
func describeMount(g *state.TaskGroup, r *Result) string {
	task := g.Tasks[0]
	if len(task.VolumeMounts) == 0 {
		return fmt.Sprint(task.Config["volumes"], " ", task.Config["node_timezone"] == true)
	}

	m := task.VolumeMounts[0]
	v := g.Volumes[m.Volume]
	traits := map[string]bool{
		"at=" + m.SubPath: m.SubPath != "", "copied": m.CopyFrom != "", "image": *m.CopyFromImage, "manual": !v.Create,
		"filled": slices.ContainsFunc(r.Fills, func(f Fill) bool { return f.Volume == v.Source }),
	}
	words := slices.DeleteFunc(sorted(traits), func(name string) bool { return !traits[name] })
	return strings.Join(append([]string{v.SourceOf(0)}, words...), " ")
}

func TestMounts(t *testing.T) {
	for name, want := range map[string]map[string]string{
		"nested": {"./data:/a": "p_data", "./data/x/y:/a:ro": "p_data at=x/y", "./data2:/a": "p_data2"},
		"reader of a written directory": {
			"./site:/a": "p_site filled", "./site:/a:ro": "p_site filled",
			"./site/a.txt:/a:ro": "p_site at=a.txt copied filled",
		},
		"project":   {".:/a": "p.project filled", "./site:/a": "p.project at=site filled"},
		"only read": {"./site:/a:ro": "[local/a:/a:ro] false", "./empty.json:/a:ro": "[local/a:/a:ro] false"},
		"written files": {
			"./app.ini:/a":    "p/app.ini at=app.ini copied filled",
			"./empty.json:/a": "p/empty.json at=empty.json copied filled",
			"./app.db:/a":     "p/app.db at=app.db filled", "./site:/etc/a": "p_site copied filled",
			"./absent.db:/a": "p/absent.db at=absent.db", "./wiki.js:/a": "p/wiki.js at=wiki.js filled",
		},
		"similar names": {
			"./a-b:/a": "p_a-b", "./a/b:/a": "p/a/b", "./a_b:/a": "p/a_b", "./db:/a": "p/db", "db:/a": "p_db image",
			"/a/b:/a": "p.host/a/b",
		},
		"options": {
			"ext:/a": "ext image manual", "/a": "p.anonymous/s0/a[0] image",
			"{type: volume, source: db, target: /a, volume: {subpath: x, nocopy: true}}": "p_db at=x",
		},
		"node": {
			"/etc/localtime:/etc/localtime:ro": "<nil> true", "/proc:/a": "[/proc:/a] false",
			"/srv/a.conf:/a": "[/srv/a.conf:/a] false",
		},
	} {
		t.Run(name, func(t *testing.T) {
			in := mountingProject(t, sorted(want)...)
			in.HostPaths = "volumes"
			r, err := Convert(t.Context(), in)
			if err != nil {
				t.Fatal(err)
			}

			job := parseChecked(t, in.Dir, r)
			for i, m := range sorted(want) {
				if got := describeMount(job.Group(fmt.Sprint("s", i)), r); got != want[m] {
					t.Errorf("%s: got %q, want %q", m, got, want[m])
				}
			}
		})
	}
}

func TestFormerSources(t *testing.T) {
	in := mountingProject(t, "./a/b:/a", "./a/b/c:/a")
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}

	got := *parseChecked(t, in.Dir, r).Group("s0").Volumes["p/a/b"].FormerSources
	if want := []string{"p_a", "p_a-b", "p_a-b-c"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHostPathNeedsAChoice(t *testing.T) {
	offersBoth := func(text string) bool {
		return strings.Contains(text, "--host-paths volumes") && strings.Contains(text, "--host-paths node")
	}

	in := mountingProject(t, "/srv/media:/a")
	if _, err := Convert(t.Context(), in); err == nil || !offersBoth(err.Error()) {
		t.Errorf("apply returned %v", err)
	}

	in.Apply = false
	if r, err := Convert(t.Context(), in); err != nil || !offersBoth(notesText(r)) {
		t.Errorf("convert returned %+v, %v", r, err)
	}
}

func TestGlobalServiceHasAVolumeOnEachNode(t *testing.T) {
	job, _ := jobWithKeys(t, "deploy: {mode: global}, volumes: [./data:/a]")
	if got := job.VolumeUses(); len(got) != 1 || !got[0].Named {
		t.Errorf("the job uses %+v, want one named volume", got)
	}
}

func TestVolumesDoNotDependOnTheMachine(t *testing.T) {
	t.Setenv("HOME", "/home/alice")
	for source, want := range map[string]string{
		".": "p.project p:.", "./a": "p_a p:./a", "/srv/a": "p.host/srv/a p:/srv/a",
		"../a": "p.parent/a p:../a", "./../../a": "p.parent.parent/a p:../../a", "$PWD/../a": "p.parent/a p:../a",
		"~/a": "p.home/a p:~/a", "${HOME}/a": "p.home/a p:~/a", "/home/alice/a": "p.host/home/alice/a p:/home/alice/a",
	} {
		in := mountingProject(t, `"`+source+`:/a"`)
		in.HostPaths, in.Environ = "volumes", []string{"HOME=/home/alice", "PWD=" + in.Dir}
		r, err := Convert(t.Context(), in)
		if err != nil {
			t.Fatal(err)
		}

		name, origin, _ := strings.Cut(want, " ")
		if got := parseChecked(t, in.Dir, r).Group("s0").Volumes; got[name].Origin != origin {
			t.Errorf("%s: got %+v, want %s", source, got, want)
		}
	}
}

func TestFillListsTheCopiedFiles(t *testing.T) {
	r, err := Convert(t.Context(), mountingProject(t, ".:/a", "./site:/etc/a", "./app.ini:/a:ro"))
	if err != nil {
		t.Fatal(err)
	}
	if f := r.Fills[0]; f.InJob || fmt.Sprint(f.Copied) != "map[app.ini:a site/a.txt:a]" {
		t.Errorf("got %+v", f)
	}
}

func TestOnlyOutsidePathsMakeAQuestion(t *testing.T) {
	_, err := Convert(t.Context(), mountingProject(t, "/srv/b:/a", "/srv/a:/a", "/srv/b:/b"))
	if outside, ok := errors.AsType[*OutsidePathsError](err); !ok || fmt.Sprint(outside.Paths) != "[/srv/a /srv/b]" {
		t.Errorf("got %#v", err)
	}

	_, err = Convert(t.Context(), mountingProject(t, "/srv/a:/a], restart: sometimes, dns: ["))
	if _, ok := errors.AsType[*OutsidePathsError](err); ok || err == nil {
		t.Errorf("with another refusal: got %#v", err)
	}
}

func TestEmptyHiddenDirectoryInHomeNeedsNoChoice(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	if _, err := Convert(t.Context(), mountingProject(t, "~/media:/a")); err == nil {
		t.Error("~/media needs no choice")
	}

	in := mountingProject(t, "~/.app/web:/a")
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}

	dir := filepath.Join(home, ".app/web")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/key", []byte{0}, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := Convert(t.Context(), in); err == nil {
		t.Error("a directory with files needs no choice")
	}

	in.Stored = parseChecked(t, in.Dir, r)
	if again, err := Convert(t.Context(), in); err != nil || string(again.Job) != string(r.Job) {
		t.Errorf("a checkout with files does not keep the volume: %v", err)
	}
}

func TestDockerSocketIsListed(t *testing.T) {
	r, err := Convert(t.Context(), mountingProject(t, "db:/a", "/var/run/docker.sock:/var/run/docker.sock"))
	if err != nil || fmt.Sprint(r.UsesDocker) != "[s1]" {
		t.Errorf("got %v, %v", r, err)
	}
}
