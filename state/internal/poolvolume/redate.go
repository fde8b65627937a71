package poolvolume

// Redated returns the volume after the clock was set to a date by a step. No wait ends early or starts in the future,
// and no replica looks newer than it is. Dates before wrongSince already agree with the new clock.
func Redated(old *PoolVolume, step, date, wrongSince int64) *PoolVolume {
	move := func(starts ...*int64) {
		for _, at := range starts {
			if *at != 0 {
				*at = min(*at+max(0, step), date)
			}
		}
	}

	p := old.Clone()
	for i := range p.Members {
		m := &p.Members[i]
		move(&m.FailingSince, &m.Outdated)
		if m.AsOf > min(date, wrongSince) && step < 0 {
			m.AsOf = max(0, m.AsOf+step)
		}
	}
	if p.Move != nil {
		p.Move = new(*p.Move)
		move(&p.Move.Started, &p.Move.Stopped, &p.Move.Sealed)
	}
	if p.LastMove != nil && p.LastMove.Ended > date {
		p.LastMove = new(*p.LastMove)
		p.LastMove.Ended = date
	}
	return p
}
