package conclave

const maxHedges = 5

// hedgeBudget limits how many slow calls are sent to a second node. Receiving from it spends one hedge. The Rust and
// Python libraries have the same rules.
//
// A hedge helps if one node is slow, and only adds load if all of them are. Only prompt responses refill the budget, so
// any number of calls can leave a paused node, while a stall or an overload gets no more than a full budget of hedges.
type hedgeBudget chan struct{}

func newHedgeBudget() hedgeBudget {
	budget := make(hedgeBudget, maxHedges)
	for len(budget) < maxHedges {
		budget.refill()
	}
	return budget
}

// refill adds one hedge, unless the budget is full.
func (b hedgeBudget) refill() {
	select {
	case b <- struct{}{}:
	default:
	}
}
