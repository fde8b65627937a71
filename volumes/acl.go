package volumes

import (
	"archive/tar"
	"cmp"
	"encoding/binary"
	"fmt"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

const (
	aclKey   = "SCHILY.acl."       // prefix of the PAX records of tar --acls
	aclXattr = "system.posix_acl_" // prefix of the extended attributes in which Linux stores ACLs

	aclVersion    = 2
	maxACLEntries = 8191 // what fits in an extended attribute
	// Limits on receiver.owners.
	maxOwners, maxOwnerBytes = 4096, 256
)

// aclEntry has the layout of an entry in the extended attribute.
type aclEntry struct {
	Tag, Perm uint16
	ID        uint32
}

// ownerName is a name of the kind "user" or "group".
type ownerName struct{ kind, name string }

func (in *receiver) noteOwners(h *tar.Header) {
	if len(in.owners) < maxOwners && len(h.Uname)+len(h.Gname) <= maxOwnerBytes {
		// The names are substrings of a header that may be large.
		in.owners[ownerName{"user", strings.Clone(h.Uname)}] = h.Uid
		in.owners[ownerName{"group", strings.Clone(h.Gname)}] = h.Gid
	}
}

// setACLs restores the ACLs that an entry has only as text.
func (in *receiver) setACLs(h *tar.Header) error {
	for _, kind := range []string{"access", "default"} {
		if h.PAXRecords[xattrKey+aclXattr+kind] != "" && h.Typeflag != tar.TypeFifo {
			continue // setXattrs has restored it, with numeric IDs
		}

		entries, err := in.parseACL(h.PAXRecords[aclKey+kind])
		if err != nil {
			return fmt.Errorf("%s ACL: %w", kind, err)
		}
		repeatsMode := kind == "access" && len(entries) == 3
		if len(entries) == 0 || repeatsMode {
			continue
		}

		value := binary.LittleEndian.AppendUint32(nil, aclVersion)
		value, _ = binary.Append(value, binary.LittleEndian, entries) // cannot fail for a type of fixed size
		if err := in.setXattr(h.Name, aclXattr+kind, value); err != nil {
			return fmt.Errorf("%s ACL: %w", kind, err)
		}
	}
	return nil
}

// parseACL parses entries that are separated by commas or newlines, and sorts them as the kernel requires.
func (in *receiver) parseACL(text string) (entries []aclEntry, err error) {
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' }) {
		if len(entries) == maxACLEntries {
			return nil, fmt.Errorf("it has more than %d entries", maxACLEntries)
		}
		line, _, _ = strings.Cut(line, "#")
		e, err := in.parseACLEntry(strings.TrimSpace(line))
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}

	slices.SortFunc(entries, func(a, b aclEntry) int {
		return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID))
	})
	return entries, nil
}

// parseACLEntry parses KIND:NAME:PERMISSIONS, to which some programs add :ID.
func (in *receiver) parseACLEntry(text string) (e aclEntry, err error) {
	fields := strings.SplitN(text, ":", 4)
	tags := map[string]uint16{"user": 0x01, "group": 0x04, "mask": 0x10, "other": 0x20}
	named := len(fields) > 1 && fields[1] != ""
	if named {
		tags = map[string]uint16{"user": 0x02, "group": 0x08}
	}
	e.Tag = tags[fields[0]]
	if e.Tag == 0 || len(fields) < 3 || strings.Trim(fields[2], "rwx-") != "" {
		return e, fmt.Errorf("invalid entry %.100q", text)
	}

	for bit, letter := range "xwr" {
		if strings.ContainsRune(fields[2], letter) {
			e.Perm |= 1 << bit
		}
	}
	if len(fields) == 4 {
		fields[1] = fields[3]
	}
	if named {
		e.ID, err = in.ownerID(ownerName{fields[0], fields[1]})
	}
	return e, err
}

// ownerID resolves a number or a name. The archive's owners take precedence over the node's accounts, because files
// keep their numeric owners.
func (in *receiver) ownerID(o ownerName) (uint32, error) {
	if id, err := strconv.ParseUint(o.name, 10, 32); err == nil {
		return uint32(id), nil
	}
	if id, known := in.owners[o]; known {
		return uint32(id), nil
	}

	var number string
	if o.kind == "group" {
		if g, err := user.LookupGroup(o.name); err == nil {
			number = g.Gid
		}
	} else if u, err := user.Lookup(o.name); err == nil {
		number = u.Uid
	}
	id, err := strconv.ParseUint(number, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("the node has no %s %.100q; create the archive with `tar --xattrs`, which stores ACLs "+
			"with numeric IDs", o.kind, o.name)
	}
	return uint32(id), nil
}
