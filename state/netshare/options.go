package netshare

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/wording"
)

const maxOptionBytes = 1024

// Option names. A trailing = marks an option that takes a value.
const (
	commonOptions = `ro noexec sync dirsync noatime nodiratime relatime strictatime hard soft port= vers= sec= rsize=
		wsize= actimeo= acregmax= acdirmax= fsc`
	nfsOptions = `nfsvers= minorversion= proto= tcp udp rdma timeo= retrans= softerr softreval nosoftreval acregmin=
		acdirmin= ac noac cto nocto lock nolock local_lock= lookupcache= nconnect= max_connect= acl noacl rdirplus
		nordirplus sharecache nosharecache resvport noresvport mountport= mountproto= mountvers= namlen= clientaddr=
		xprtsec= intr nointr nofsc trunkdiscovery notrunkdiscovery write=`
	smbOptions = `guest uid= gid= forceuid noforceuid forcegid noforcegid file_mode= dir_mode= iocharset= cache= seal sign
		perm noperm dynperm nodynperm brl nobrl forcemandatorylock serverino noserverino mfsymlinks sfu unix nounix posix
		noposix posixpaths noposixpaths mapchars nomapchars mapposix nomapposix nocase ignorecase user_xattr nouser_xattr
		acl noacl cifsacl nocifsacl idsfromsid modefromsid setuids nosetuids nodfs nosharesock nostrictsync strictsync
		nolease handlecache nohandlecache persistenthandles nopersistenthandles resilienthandles noresilienthandles
		multichannel nomultichannel max_channels= max_credits= echo_interval= handletimeout= closetimeo= bsize= rasize=
		retrans= snapshot= intr nointr nohard nosoft rwpidforward`
	// ignoredOptions are defaults, or have a meaning only in /etc/fstab.
	ignoredOptions = `rw exec async atime nosuid nodev defaults auto noauto nofail _netdev bg fg retry user users nouser
		comment`
)

var optionValue = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-zA-Z0-9_.:-]{1,64}$`)
})

// setOptions sets the options and the login from a comma-separated list, and returns the value of addr.
func (s *Share) setOptions(list string) (addr string, err error) {
	if len(list) > maxOptionBytes {
		return "", fmt.Errorf("must be at most %d bytes", maxOptionBytes)
	}

	cancels := map[string]string{"rw": "ro", "exec": "noexec", "async": "sync", "atime": "noatime"}
	for list != "" {
		var option string
		option, list = nextOption(list)
		switch name, value, hasValue := strings.Cut(option, "="); {
		case name == "addr" || name == "ip":
			addr = value
		case hasValue && s.setLogin(name, value):
		case cancels[option] != "":
			s.Options = slices.DeleteFunc(s.Options, func(o string) bool { return o == cancels[option] })
		case option == "" || strings.HasPrefix(name, "x-") || slices.Contains(strings.Fields(ignoredOptions), name):
		default:
			err := s.checkOption(name, value, hasValue)
			if err != nil && s.Login.Password != "" { // it may be the rest of the password
				return "", errors.New("an option after the password is not supported; to see which, put the " +
					"password last. Write a comma in a password as two commas")
			}
			if err != nil {
				return "", err
			}
			s.Options = append(s.Options, option)
		}
	}
	if s.Type == NFS && s.Login != (Login{}) {
		return "", errors.New("NFS does not use a username or a password")
	}
	return addr, s.Login.Validate()
}

// nextOption splits off the first option of a list. As in the kernel, two commas in a password stand for one.
func nextOption(list string) (option, rest string) {
	option, rest, _ = strings.Cut(strings.TrimLeft(list, " "), ",")
	if name, _, _ := strings.Cut(option, "="); !isPassword(name) {
		return strings.TrimSpace(option), rest
	}
	for strings.HasPrefix(rest, ",") {
		var more string
		more, rest, _ = strings.Cut(rest[1:], ",")
		option += "," + more
	}
	return option, rest
}

func isPassword(name string) bool { return name == "password" || name == "pass" }

// setLogin stores an option that is part of the login, and reports whether it is one.
func (s *Share) setLogin(name, value string) bool {
	switch {
	case isPassword(name):
		s.Login.Password = value
	case name == "username" || name == "user":
		// mount.cifs accepts USER%PASSWORD.
		user, password, both := strings.Cut(value, "%")
		s.Login.Username = user
		if both {
			s.Login.Password = password
		}
	case name == "domain" || name == "dom" || name == "workgroup":
		s.Login.Domain = value
	default:
		return false
	}
	return true
}

func (s *Share) checkOption(name, value string, hasValue bool) error {
	known := strings.Fields(commonOptions + " " + map[string]string{NFS: nfsOptions, SMB: smbOptions}[s.Type])
	takesValue := slices.Contains(known, name+"=")
	switch {
	case name == "suid" || name == "dev":
		return fmt.Errorf("%s is not allowed: shares are always mounted with nosuid and nodev", name)
	case name == "credentials" || name == "cred":
		return fmt.Errorf("%s is not supported, because it names a file on the node; create a volume with "+
			"`drover volume create NAME --type smb --credentials VARIABLE`", name)
	case !takesValue && !slices.Contains(known, name):
		return unknownOption(s.Type, name, known)
	case !takesValue && hasValue:
		return fmt.Errorf("%s does not take a value", name)
	case takesValue && !optionValue().MatchString(value):
		return fmt.Errorf("%s needs a value of letters, digits and _.:-", name)
	}
	return checkNumber(name, value)
}

func unknownOption(shareType, name string, known []string) error {
	for i := range known {
		known[i] = strings.TrimSuffix(known[i], "=")
	}
	if near := wording.Nearest(name, known); near != "" {
		return fmt.Errorf("%.50q is not a supported %s option; did you mean %q?", name, Protocol(shareType), near)
	}
	return fmt.Errorf("%.50q is not a supported %s option", name, Protocol(shareType))
}

// checkNumber validates the options for which mount helpers accept names, and the kernel does not.
func checkNumber(name, value string) error {
	bits, numeric := map[string]int{"port": 16, "mountport": 16, "uid": 32, "gid": 32}[name]
	if !numeric {
		return nil
	}
	if _, err := strconv.ParseUint(value, 10, bits); err != nil {
		return fmt.Errorf("%s must be a number below %d, got %q", name, uint64(1)<<bits, value)
	}
	return nil
}
