package dns

import "math"

// weightStep is the SRV weight that HAProxy counts as 1.
const weightStep = 256

// weightScale converts the weights of one answer's instances to SRV weights: the smallest in which
// HAProxy still sees their proportions. Larger ones cost memory, because nginx's consistent hash
// keeps 160 points for each unit of weight.
type weightScale struct {
	divisor int // the greatest that the instances' weights have in common
	step    int // weightStep, or less if the largest weight would not fit into 16 bits
}

func newWeightScale(live []Target) weightScale {
	divisor := 0
	largest := 0
	for _, t := range live {
		divisor = gcd(divisor, t.boundedWeight())
		largest = max(largest, t.boundedWeight())
	}
	if divisor == 0 {
		return weightScale{divisor: 1, step: weightStep}
	}
	return weightScale{divisor: divisor, step: min(weightStep, math.MaxUint16/(largest/divisor))}
}

// weight returns the SRV weight of t. It is never 0, which means hardly any requests.
func (s weightScale) weight(t Target) uint16 { return uint16(t.boundedWeight() / s.divisor * s.step) }

func (t Target) boundedWeight() int { return min(max(t.Weight, 1), math.MaxUint16) }

func gcd(a, b int) int {
	if b == 0 {
		return a
	}
	return gcd(b, a%b)
}
