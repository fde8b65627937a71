//go:build linux

package preflight

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// parseIptables parses the output of `iptables -S`.
func parseIptables(tool, text string) *ruleset {
	r := &ruleset{tool: tool, chains: map[string]*chain{}, inputs: []string{"INPUT"}, forwards: []string{"FORWARD"},
		outputs: []string{"OUTPUT"}}
	word := regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)
	for line := range strings.Lines(text) {
		switch f := word.FindAllString(line, -1); {
		case len(f) == 3 && f[0] == "-P":
			r.chains[f[1]] = &chain{drops: f[2] == "DROP"}
		case len(f) == 2 && f[0] == "-N":
			r.chains[f[1]] = &chain{}
		case slices.Contains(f, strconv.Quote(internalComment)):
		case len(f) > 2 && f[0] == "-A" && r.chains[f[1]] != nil:
			r.chains[f[1]].rules = append(r.chains[f[1]].rules, iptablesRule(f[2:]))
		}
	}
	return r
}

func iptablesRule(words []string) (x rule) {
	for i := 0; i < len(words); i++ {
		option, value := words[i], ""
		if !strings.HasPrefix(option, "-") {
			continue
		}
		if i+1 < len(words) {
			value = words[i+1]
		}
		if option == "-j" || option == "-g" {
			x.verdict, x.target = iptablesVerdict(option, value), value
			break // the rest are the target's options
		}
		m := iptablesMatch(option, value)
		if i > 0 && words[i-1] == "!" {
			x.matches = append(x.matches, func(p packet) truth { return m(p).not() })
		} else {
			x.matches = append(x.matches, m)
		}
	}
	return x
}

// iptablesVerdict returns the verdict for a target. Targets such as LOG are treated as jumps to an empty chain.
func iptablesVerdict(option, target string) string {
	switch target {
	case "ACCEPT", "DROP", "RETURN":
		return strings.ToLower(target)
	case "REJECT":
		return "drop"
	case "NFQUEUE", "QUEUE":
		return "unknown"
	}
	return map[string]string{"-j": "jump", "-g": "goto"}[option]
}

func iptablesMatch(option, value string) match {
	values := strings.Split(value, ",")
	switch option {
	case "-m", "--comment":
		return always(yes)
	case "-p":
		return func(p packet) truth { return isProtocol(p.protocol, value) }
	case "--dport", "--dports":
		return func(p packet) (t truth) {
			for _, ports := range values {
				t = max(t, inPorts(p.port, ports))
			}
			return t
		}
	case "-s":
		return func(p packet) truth { return inNetwork(p.src, value) }
	case "-d":
		return func(p packet) truth { return inNetwork(p.dst, value) }
	case "-i":
		return func(p packet) truth { return isInterface(p.in, value) }
	case "-o":
		return func(p packet) truth { return isInterface(p.out, value) }
	case "--ctstate", "--state":
		return always(truthOf(slices.Contains(values, "NEW")))
	case "--ctdir":
		return always(truthOf(value == "ORIGINAL"))
	case "--dst-type":
		return always(truthOf(slices.Contains(values, "LOCAL")))
	case "--mark":
		return markMatch(value)
	}
	return always(maybe)
}

// markMatch returns a match for a mark of the form "0x1" or "0x1/0xf".
func markMatch(value string) match {
	text, maskText, masked := strings.Cut(value, "/")
	if !masked {
		maskText = "0xffffffff"
	}
	want, err := strconv.ParseUint(text, 0, 32)
	mask, parseErr := strconv.ParseUint(maskText, 0, 32)
	if err != nil || parseErr != nil {
		return always(maybe)
	}
	return func(p packet) truth { return truthOf(uint64(p.mark)&mask == want) }
}
