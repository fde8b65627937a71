package origin

// Project identifies the source of a build across checkouts. Its fields are hashes, or "" if they are unknown.
type Project struct {
	Root   string `json:",omitempty"` // the repository's first commit, which a shallow clone lacks
	Remote string `json:",omitempty"` // the owner and the name in the URL of the repository's origin
	Subdir string `json:",omitempty"` // the directory's path in the repository
	Path   string `json:",omitempty"` // the directory's absolute path

	Dockerfile string `json:",omitempty"` // its contents
}

// Compare reports whether two builds are of the same project. Unless Git or the path shows that they are, another
// first commit or Dockerfile counts as proof that they are not.
func (p Project) Compare(other Project) (same, certain bool) {
	equal := func(a, b string) bool { return a != "" && a == b }
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }

	// Another remote alone proves nothing: it may be a fork, a renamed repository, or a project from the same template.
	otherRemote := differ(p.Remote, other.Remote)
	switch {
	case equal(p.Remote, other.Remote), equal(p.Root, other.Root) && !otherRemote: // a shallow clone has no root
		return p.Subdir == other.Subdir, true
	case equal(p.Path, other.Path) && !otherRemote:
		return true, true
	}
	return false, differ(p.Root, other.Root) || differ(p.Dockerfile, other.Dockerfile)
}
