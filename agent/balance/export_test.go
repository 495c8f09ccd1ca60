package balance

// OwnBudget gives t retries that it need not share with other tests.
func (t *Transport) OwnBudget() { t.retries = new(budget) }

// RefillBudget gives t all retries back.
func (t *Transport) RefillBudget() {
	t.retries.mu.Lock()
	defer t.retries.mu.Unlock()
	t.retries.spent = 0
}
