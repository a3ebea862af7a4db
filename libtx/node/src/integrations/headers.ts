export const CONTEXT_HEADER = 'Assent-Context';
export const VOTE_HEADER = 'Assent-Vote';
