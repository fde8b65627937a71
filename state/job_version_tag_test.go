package state

import "testing"

// TestVersionTags checks that a tag names one version of a job and protects it from pruning.
func TestVersionTags(t *testing.T) {
	h := newTestStore(t).raise()
	tag := func(version uint64, name string) TagVersion {
		return TagVersion{Namespace: "default", JobID: "a", JobVersion: version, Name: name, Description: "d", Time: 9}
	}
	h.mustFail(tag(0, "first"), ErrNotFound)
	for count := range 3 {
		h.must(RegisterJob{Job: testJob("a", count+1)})
	}
	seen := h.rolled().ModifyIndex
	h.must(tag(0, "first"))
	if j := h.rolled(); j.ModifyIndex == seen || j.VersionTag != nil {
		t.Errorf("a watcher of the job sees %+v", j)
	}
	h.mustFail(tag(1, "first"), ErrConflict)
	h.mustFail(tag(7, "none"), ErrNotFound)
	for _, bad := range []string{"", "12", "a b", "a\x00", string(make([]byte, maxNameBytes+1))} {
		h.mustFail(tag(1, bad), ErrInvalid)
	}
	h.must(tag(1, "second"))
	h.must(tag(1, "next")) // a version has at most one tag
	if s := h.snap(); s.TaggedVersion(h.rolled(), "second") != nil || s.TaggedVersion(h.rolled(), "next").Version != 1 {
		t.Error("a new tag does not replace the old one")
	}

	for count := range 2 * maxVersions {
		h.must(RegisterJob{Job: testJob("a", count+10)})
	}
	if v := h.snap().TaggedVersion(h.rolled(), "first"); v == nil || v.Version != 0 || v.VersionTag.Description != "d" {
		t.Fatalf("the tagged version was pruned: %+v", v)
	}
	again := *h.snap().JobVersion("default", "a", 0)
	h.must(RegisterJob{Job: &again})
	if v := h.snap().JobVersion("default", "a", h.rolled().Version); v.VersionTag != nil {
		t.Errorf("the tag was copied to version %d", v.Version)
	}

	untag := UntagVersion{Namespace: "default", JobID: "a", Name: "first"}
	h.must(untag)
	if v := h.snap().JobVersion("default", "a", 0); v != nil {
		t.Errorf("the untagged version 0 was not pruned: %+v", v)
	}
	h.mustFail(untag, ErrNotFound)
	untag.JobID = "none"
	h.mustFail(untag, ErrNotFound)
}
