// Draws the Mermaid code blocks of a page. Mermaid is large, so only pages with a diagram load it.
/* global mermaid, path_to_root */
(() => {
  const blocks = document.querySelectorAll("pre:has(> code.language-mermaid)");
  if (blocks.length === 0) return;

  const draw = () => {
    for (const block of blocks) {
      const diagram = document.createElement("div");
      diagram.className = "diagram";
      diagram.textContent = block.querySelector("code")?.textContent ?? "";
      block.replaceWith(diagram);
    }

    // @ts-expect-error The script below defines this variable.
    mermaid.run({ querySelector: ".diagram" });
  };

  const script = document.createElement("script");
  // @ts-expect-error mdBook defines this variable on each page.
  script.src = `${path_to_root}mermaid.min.js`;
  script.addEventListener("load", draw);
  document.head.append(script);
})();
