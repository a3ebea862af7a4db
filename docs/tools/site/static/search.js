// Turns the reader's text into a query for lunr, which would take the hyphens of "--salvage" for operators.
'use strict';

window.__search = {
  transform(text) {
    const words = text.match(/\w+/g) ?? [];
    // A longer text is often a pasted message, whose values no page has.
    const required = words.length <= 3 ? '+' : '';
    return words.map((word) => required + word).join(' ');
  },
};
