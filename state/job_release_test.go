package state

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const builtImage = "shop:1@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"

// projectFile is the file of a Compose project as 0.7.0 stored it.
const projectFile = "# Converted from compose.yml by `drover apply`.\n" + `job "a" {}

# Services that run as an earlier release converted them:

# IDs of the optional env files that existed: 0a1b2c3d

# IDs of the notes that ` + "`drover apply`" + ` has printed: 11111111 22222222
// drover build: {"Digest":"sha256:aaaaaaaaaaaa","Dirty":true,"Path":"p"}
// drover build: {"Digest":"sha256:bbbbbbbbbbbb"}
`

func projectRelease() Release {
	return Release{
		Origin: FromCompose, Notes: []string{"11111111", "22222222"},
		Builds: []Build{{Digest: "sha256:aaaaaaaaaaaa", Dirty: true, Project: Project{Path: "p"}}},
	}
}

func fromCommit(digit string) *Release {
	return &Release{Origin: FromCompose, Commit: strings.Repeat(digit, 40), Notes: []string{digit}}
}

func (h *testStore) wantRelease(want Release) {
	h.t.Helper()
	if diff := cmp.Diff(want, h.snap().Release(h.rolled())); diff != "" {
		h.t.Errorf("record of version %d (-want +got):\n%s", h.rolled().Version, diff)
	}
}

func TestLevel8ReadsTheCommentsOnce(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 7})
	file := &Submission{Source: projectFile, Format: FormatHCL}
	h.must(RegisterJob{Job: withImage(testJob("a", 1), builtImage), Submission: file})
	h.must(RegisterJob{Job: withImage(testJob("a", 2), builtImage)}) // a version without a file
	if _, refused := h.try(RegisterJob{Job: testJob("a", 1), Release: fromCommit("1")}).(error); !refused {
		t.Error("level 7 has accepted a record")
	}
	h.wantRelease(projectRelease())
	before := h.rolled()

	h.raise()
	plain := &Submission{Source: `job "a" {}`, Format: FormatHCL}
	h.must(RegisterJob{Job: withImage(testJob("a", 2), builtImage), Submission: plain})
	h.wantRelease(projectRelease())
	if h.rolled().JobModifyIndex != before.JobModifyIndex {
		t.Error("the unchanged job was registered again")
	}
}

func TestRecordFollowsItsVersion(t *testing.T) {
	h := newTestStore(t).raise()
	oversized := &Submission{Source: strings.Repeat("#", MaxSubmissionBytes+1), Format: FormatHCL}
	h.must(RegisterJob{Job: rolledJob("good", 2), Submission: oversized, Release: fromCommit("1")})
	h.stable()
	h.wantRelease(*fromCommit("1"))
	if h.snap().Submission("default", "a", 0) != nil {
		t.Error("the version has a source")
	}

	h.must(RegisterJob{Job: rolledJob("bad", 2), Release: fromCommit("2")})
	h.failAndRevert()
	h.wantRelease(*fromCommit("1"))

	// An unchanged apply replaces all but the commit.
	h.must(RegisterJob{Job: rolledJob("good", 2), Release: fromCommit("3")})
	want := *fromCommit("1")
	want.Notes = []string{"3"}
	h.wantRelease(want)

	h.must(RegisterJob{Job: rolledJob("edited", 2)})
	want.Commit = ""
	h.wantRelease(want)
}

func TestBuildsFollowTheirImages(t *testing.T) {
	r := projectRelease()
	r.Builds[0].Commit = strings.Repeat("2", 40)
	r.Builds = append(r.Builds, Build{Digest: r.Builds[0].Digest}, Build{})

	if got := r.BuildsOf(withImage(testJob("a", 1), builtImage)); !slices.Equal(got, r.Builds[:1]) {
		t.Errorf("got the builds %+v", got)
	}
	if b, _ := r.Build(builtImage); b.Revision() != "2222222-dirty" {
		t.Errorf("got the revision %q", b.Revision())
	}
	if b, found := r.Build("shop:1"); found {
		t.Errorf("another image has the record %+v", b)
	}
}

func TestInvalidRecordIsRefused(t *testing.T) {
	for name, r := range map[string]Release{
		"origin": {Origin: "helm"},
		"commit": {Origin: FromCompose, Commit: "main"},
		"size":   {Origin: FromCompose, Notes: []string{strings.Repeat("a", MaxSubmissionBytes)}},
	} {
		_, errOne := Encode(RegisterJob{Job: testJob("a", 1), Release: &r})
		_, errMany := Encode(ApplyJobs{Jobs: []AppliedJob{{Job: testJob("a", 1), Release: &r}}})
		if errOne == nil || errMany == nil {
			t.Errorf("%s: got the errors %v and %v", name, errOne, errMany)
		}
	}
}

func TestCompareProjects(t *testing.T) {
	built := Project{Root: "r", Remote: "o", Subdir: "s", Path: "p"}
	for name, c := range map[string]struct {
		next Project
		same bool
	}{
		"fork or template":         {Project{Root: "r", Remote: "x", Subdir: "s"}, false},
		"local clone":              {Project{Root: "r", Subdir: "s"}, true},
		"shallow clone":            {Project{Remote: "o", Subdir: "s"}, true},
		"rewritten history":        {Project{Root: "x", Subdir: "s", Path: "p"}, true},
		"same repository":          {Project{Root: "r", Remote: "o", Subdir: "x"}, false},
		"other repository":         {Project{Root: "x", Subdir: "s"}, false},
		"other clone at same path": {Project{Root: "x", Remote: "x", Subdir: "s", Path: "p"}, false},
		"renamed shallow clone":    {Project{Remote: "x", Subdir: "s", Path: "p"}, false},
		"edited without Git":       {Project{Path: "p"}, true},
		"exported without Git":     {Project{Path: "x"}, false},
	} {
		if same := built.Same(c.next); same != c.same {
			t.Errorf("%s: got same %t", name, same)
		}
	}
}
