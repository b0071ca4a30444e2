/**
 * What a link between two nodes runs over, best first: TCP, a hole-punched UDP stream, or a circuit
 * through a third node.
 */
export const CARRIERS = ['direct', 'punched', 'relayed'] as const
export type Carrier = (typeof CARRIERS)[number]
