// The page works without this script. It opens linked clusters, filters rows and shows the page's age.
const byId = (id) => document.getElementById(id);

function openTarget() {
  const target = document.querySelector("details:target");
  if (target) {
    target.open = true;
    target.scrollIntoView();
  }
}
addEventListener("hashchange", openTarget);
// Clicking the same link again does not fire hashchange.
document.addEventListener("click", (event) => {
  if (event.target.closest("a[href^='#']")) setTimeout(openTarget);
});
openTarget();

const rows = [...document.querySelectorAll("[aria-labelledby=overview] tbody tr")];
const details = [...document.querySelectorAll("[aria-labelledby=details] > details")];
function filter() {
  const query = byId("filter").value.trim().toLowerCase();
  let shown = 0;
  rows.forEach((row, index) => {
    const hidden = !row.textContent.toLowerCase().includes(query);
    row.hidden = details[index].hidden = hidden;
    shown += !hidden;
  });
  document.querySelector("output").value = query ? `${shown} of ${rows.length}` : "";
}
if (rows.length > 1) {
  byId("filtering").hidden = false;
  byId("filter").addEventListener("input", filter);
}

// The headline is only accurate on the day the page was generated.
function showAge() {
  const hours = Math.floor((Date.now() - new Date(document.querySelector("time").dateTime)) / 3_600_000);
  if (hours < 1) return;
  const age = hours < 48 ? `${hours} h` : `${Math.floor(hours / 24)} days`;
  byId("old").textContent = `This page is ${age} old. To refresh it: holdfast report --html FILE`;
  byId("old").hidden = false;
}
showAge();
setInterval(showAge, 60_000);
