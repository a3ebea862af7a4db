// Shows all examples in the language that the reader chose last, also on other pages.
'use strict';

function showLanguage(language) {
  const tabs = document.querySelectorAll('.tabbed-set > input');
  for (const tab of tabs) {
    if (tab.value === language) tab.checked = true;
  }
  for (const tab of tabs) tab.labels[0].classList.toggle('selected', tab.checked);
}

document.addEventListener('change', ({ target }) => {
  if (!target.matches('.tabbed-set > input')) return;
  // The examples further up change their height, which must not move this one.
  const top = target.getBoundingClientRect().top;
  showLanguage(target.value);
  scrollBy(0, target.getBoundingClientRect().top - top);
  localStorage.setItem('assent-language', target.value);
});

showLanguage(localStorage.getItem('assent-language'));
