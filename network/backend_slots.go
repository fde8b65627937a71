package network

// maxSlots limits the number of slots that weights can produce. Beyond it, the weights are rounded.
const maxSlots = 1024

// shares returns the smallest integers that are proportional to weights.
func shares(weights []int) []int {
	divisor, sum := 0, 0
	for _, w := range weights {
		sum += w
		divisor = gcd(w, divisor)
	}
	limit := max(maxSlots, len(weights))
	out := make([]int, len(weights))
	for i, w := range weights {
		out[i] = w / divisor
		if sum/divisor > limit {
			out[i] = max(1, (w*limit+sum/2)/sum)
		}
	}
	return out
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// weightedSlots repeats each endpoint according to its share.
func weightedSlots(endpoints []hostPort, shares []int) []hostPort {
	out := make([]hostPort, 0, len(endpoints))
	for i, e := range endpoints {
		for range shares[i] {
			out = append(out, e)
		}
	}
	return out
}

// stickySlots assigns slots to endpoints by rendezvous hashing. Every node computes the same result, and adding or
// removing an endpoint moves only the clients that it gains or loses. There are at least ten times as many slots as
// endpoints, so that each endpoint gets some. All clients move only when the number of slots grows tenfold.
func stickySlots(endpoints []hostPort) []hostPort {
	n := 240
	for n < 10*len(endpoints) {
		n *= 10
	}
	out := make([]hostPort, n)
	hashes := make([]uint64, len(endpoints))
	for i, e := range endpoints {
		repeats := 0 // a weighted endpoint is listed repeatedly, with a different hash each time
		for repeats < i && endpoints[i-repeats-1] == e {
			repeats++
		}
		ip := e.ip
		hashes[i] = mix(uint64(ip[0])<<56 | uint64(ip[1])<<48 | uint64(ip[2])<<40 | uint64(ip[3])<<32 |
			uint64(e.port)<<16 | uint64(repeats))
	}
	for slot := range out {
		best := uint64(0)
		for i, hash := range hashes {
			if d := mix(hash + uint64(slot)); d >= best {
				best, out[slot] = d, endpoints[i]
			}
		}
	}
	return out
}

// mix is the splitmix64 hash function.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// stableOrder returns the slots of b in the order that requires the fewest kernel updates: endpoints that are in
// current keep their position.
func (b backends) stableOrder(current []hostPort) []hostPort {
	if b.sticky {
		return b.slots
	}
	remaining := make(map[hostPort]int, len(b.slots))
	for _, e := range b.slots {
		remaining[e]++
	}
	out := make([]hostPort, len(b.slots))
	var free []int
	for i := range out {
		if i < len(current) && remaining[current[i]] > 0 {
			remaining[current[i]]--
			out[i] = current[i]
		} else {
			free = append(free, i)
		}
	}
	for _, e := range b.slots {
		if remaining[e] > 0 {
			remaining[e]--
			out[free[0]], free = e, free[1:]
		}
	}
	return out
}
