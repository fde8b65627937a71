package state

import "testing"

// TestVersionTags: a tag names one version of a job, and keeps it.
func TestVersionTags(t *testing.T) {
	h := newTestStore(t).raise()
	tag := func(version uint64, name string) TagVersion {
		return TagVersion{Namespace: "default", JobID: "a", JobVersion: version, Name: name, Description: "d", Time: 9}
	}
	h.refuse(tag(0, "first"), ErrNotFound)
	for count := range 3 {
		h.must(RegisterJob{Job: testJob("a", count+1)})
	}
	seen := h.rolled().ModifyIndex
	h.must(tag(0, "first"))
	if j := h.rolled(); j.ModifyIndex == seen || j.VersionTag != nil {
		t.Errorf("who watches the job sees %+v", j)
	}
	h.refuse(tag(1, "first"), ErrConflict)
	h.refuse(tag(7, "none"), ErrNotFound)
	for _, bad := range []string{"", "12", "a b", "a\x00", string(make([]byte, maxNameBytes+1))} {
		h.refuse(tag(1, bad), ErrInvalid)
	}
	h.must(tag(1, "second"))
	h.must(tag(1, "next")) // a version has one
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
		t.Errorf("the tag went over to version %d", v.Version)
	}

	untag := UntagVersion{Namespace: "default", JobID: "a", Name: "first"}
	h.must(untag)
	if v := h.snap().JobVersion("default", "a", 0); v != nil {
		t.Errorf("nobody needs version 0 any more: %+v", v)
	}
	h.refuse(untag, ErrNotFound)
	untag.JobID = "none"
	h.refuse(untag, ErrNotFound)
}
