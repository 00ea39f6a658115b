// Ranks pages for a question in a user's words. Sphinx's own search wants every word on the page, and knows nothing
// of which words are rare. This file is Sphinx's `html_search_scorer`, which it loads after its search.
/* global Search, Stemmer, splitQuery, stopwords */
window.Scorer = {
  objNameMatch: 1000, objPartialMatch: 6, objPrio: {}, objPrioDefault: 0, title: 15,
  score: ([page, , , , score]) => (page === 'CHANGELOG' ? score / 100 : score),
};

(() => {
  const stemmer = new Stemmer();
  const stems = text => new Set(splitQuery(text.toLowerCase()).map(word => stemmer.stemWord(word)));
  // Users' words, and those of the manual's headings.
  const synonyms = { cluster: 'ensemble', server: 'member', znode: 'node', ssl: 'tls', migrate: 'move' };
  const pagesOf = (table, term) => [].concat(Object.hasOwn(table, term) ? table[term] : []);
  const sum = numbers => numbers.reduce((a, b) => a + b, 0);

  // A page's text counts by the rarity of its words, and less if it is long. A heading counts more, if it is about
  // little else.
  Search.performTermsSearch = asked => {
    const wanted = new Set(asked);
    for (const [theirs, ours] of Object.entries(synonyms)) {
      if (asked.has(stemmer.stemWord(theirs))) wanted.add(stemmer.stemWord(ours));
    }
    const { terms, titleterms, alltitles, docnames, titles, filenames } = Search._index;
    const holders = term => new Set([...pagesOf(terms, term), ...pagesOf(titleterms, term)]);
    const rarity = term => Math.log(1 + docnames.length / (1 + holders(term).size));
    const sizes = docnames.map(() => 0), scores = docnames.map(() => 0), best = new Map();
    for (const page of Object.values(terms).flat()) sizes[page]++;
    const usual = sum(sizes) / sizes.filter(Boolean).length;
    for (const term of asked) {
      for (const page of holders(term)) scores[page] += rarity(term) / (0.6 + 0.4 * sizes[page] / usual);
    }
    for (const [heading, places] of Object.entries(alltitles)) {
      const words = [...stems(heading)].filter(word => !stopwords.includes(word));
      const shared = sum(words.filter(word => wanted.has(word)).map(rarity));
      const score = shared && 2.5 * shared * Math.sqrt(shared / sum(words.map(rarity)));
      for (const [page, id] of places) {
        if (score > (best.get(page)?.score ?? 0)) best.set(page, { score, heading, id });
      }
    }
    return docnames.flatMap((name, page) => {
      const { score = 0, heading, id } = best.get(page) ?? {};
      const title = id && heading !== titles[page] ? `${titles[page]} > ${heading}` : titles[page];
      return scores[page] > 0 ? [[name, title, id ? `#${id}` : '', null, scores[page] + score, filenames[page]]] : [];
    });
  };
})();
